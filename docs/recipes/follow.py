import asyncio, base64, itertools, json, os, sqlite3, sys
import websockets

nodes = itertools.cycle(os.environ.get("PAXMESH_URL", "http://127.0.0.1:7001").split(","))
token = base64.urlsafe_b64encode(os.environ.get("PAXMESH_TOKEN", "").encode()).decode().rstrip("=")
protocols = ["paxmesh", f"paxmesh.bearer.{token}"] if token else None

db = sqlite3.connect("copy.db")
db.executescript("""
    create table if not exists copies (instance, value);
    create table if not exists position (id primary key, gid, next);
    insert or ignore into position values (1, null, 0)""")

async def follow(node):
    gid, start = db.execute("select gid, next from position").fetchone()
    url = f"ws{node[4:]}/v1/groups/main/feed?machines=log&from={start}" + (f"&gid={gid}" if gid else "")
    # By default, websockets stops at a frame of 1 MiB, and a single value can be larger.
    async with websockets.connect(url, subprotocols=protocols, max_size=None) as socket:
        values = []
        while True:
            frame = json.loads(await socket.recv())
            if frame["type"] == "hello":
                gid = frame["gid"]
            if frame["type"] == "gap":
                sys.exit(f"values are missing, because the log now starts at instance {frame['firstKept']}")
            values += frame.get("values", [])
            if frame["type"] in ("commit", "bookmark") and not frame.get("more"):
                with db:  # One transaction has the values and the position.
                    for each in values:
                        db.execute("insert into copies values (?, ?)", (frame["instanceId"], json.dumps(each["value"])))
                    db.execute("update position set gid = ?, next = ?", (gid, frame["instanceId"] + 1))
                values = []

async def main():
    while True:
        try:
            await follow(next(nodes))
        except (OSError, asyncio.TimeoutError, websockets.WebSocketException) as error:
            close = getattr(error, "rcvd", None)
            if close and close.code in (4400, 4401, 4403, 4404):  # Trying again wouldn't help.
                sys.exit(close.reason)
            print("reconnecting:", error, file=sys.stderr)
            await asyncio.sleep(0.5)

asyncio.run(main())
