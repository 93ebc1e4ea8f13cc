import itertools, os, sys, time
import requests

nodes = itertools.cycle(os.environ.get("PAXMESH_URL", "http://127.0.0.1:7001").split(","))
node = next(nodes)
session = requests.Session()
if "PAXMESH_TOKEN" in os.environ:
    session.headers["Authorization"] = "Bearer " + os.environ["PAXMESH_TOKEN"]

def ask(method, path, body=None):
    """Tries the nodes in turn. Repeating a transaction is safe, because its cursor can only be saved once."""
    global node
    while True:
        try:
            response = session.request(method, f"{node}/v1/groups/main/{path}", json=body, timeout=(3, 20))
            # A stale cursor means that the batch was already saved, or that the consumer was reset.
            if response.ok or (response.status_code == 412 and "staleCursor" in response.json()):
                return response
            if response.status_code < 500:
                sys.exit(response.json()["detail"])
            response.raise_for_status()
        except requests.RequestException as error:
            print("trying the next node:", error, file=sys.stderr)
            node = next(nodes)
            time.sleep(0.5)

ask("PUT", "consumers/balances", {"streamPrefix": "account/"})
while True:
    batch = ask("GET", "batches/balances?waitMs=10000").json()
    if batch["cursor"] is None:
        continue
    writes = [{"saveConsumer": {"name": "balances", "cursor": batch["cursor"]}}]
    for each in batch["values"]:
        key = "balance/" + each["stream"]
        if each.get("deleted"):
            writes.append({"delete": {"key": key}})
        else:
            writes.append({"add": {"key": key, "by": each["value"]["amount"]}})
    ask("POST", "kv", {"then": writes})
