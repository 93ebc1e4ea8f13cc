import itertools, json, os, sys, time
import requests

nodes = itertools.cycle(os.environ.get("PAXMESH_URL", "http://127.0.0.1:7001").split(","))
node = next(nodes)
session = requests.Session()
session.headers["Content-Type"] = "application/json"
if "PAXMESH_TOKEN" in os.environ:
    session.headers["Authorization"] = "Bearer " + os.environ["PAXMESH_TOKEN"]

class Refused(Exception):
    pass

def ask(method, path, body=None):
    """Tries the nodes in turn. Repeating a transaction is safe, because its cursor can only be used once."""
    global node
    data = None if body is None else json.dumps(body, allow_nan=False)
    while True:
        try:
            response = session.request(method, f"{node}/v1/groups/main/{path}", data=data, timeout=(3, 20))
            # A stale cursor means that the batch was already saved or has failed, or that the consumer was reset.
            if response.ok or (response.status_code == 412 and "staleCursor" in response.json()):
                return response
            if response.status_code < 500:
                raise Refused(response.json()["detail"])
            response.raise_for_status()
        except requests.RequestException as error:
            print("trying the next node:", error, file=sys.stderr)
            node = next(nodes)
            time.sleep(0.5)

def write_for(event):
    key = "balance/" + event["stream"]
    return {"delete": {"key": key}} if event.get("deleted") else {"add": {"key": key, "by": event["value"]["amount"]}}

ask("PUT", "consumers/balances", {"streamPrefix": "account/"})
while True:
    # No other copy gets these values for five seconds. If this one dies, another takes over then.
    batch = ask("POST", "batches/balances?waitMs=10000&lendMs=5000").json()
    if batch["cursor"] is None:
        continue
    try:
        save = {"saveConsumer": {"name": "balances", "cursor": batch["cursor"]}}
        ask("POST", "kv", {"then": [save, *map(write_for, batch["values"])]})
    except Exception as error:
        # The cluster halves the next batches until it has found the bad value, and shows that with its error.
        print("the batch has failed:", repr(error), file=sys.stderr)
        ask("PATCH", "consumers/balances", {"cursor": batch["cursor"], "error": repr(error)[:1000]})
