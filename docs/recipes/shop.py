import itertools, json, os, socket, sys, time, uuid
from http.client import HTTPException
from urllib.error import HTTPError
from urllib.parse import urlencode
from urllib.request import Request, urlopen

nodes = itertools.cycle(os.environ.get("PAXMESH_URL", "http://127.0.0.1:7001").split(","))
me = f"{socket.gethostname()}:{os.getpid()}"

def ask(method, path, body=None, refusal=None, **query):
    """Tries the nodes in turn, always with the same key, so the request takes effect once. Returns None if the refusal is the expected one."""
    headers = {"Content-Type": "application/json", "Idempotency-Key": str(uuid.uuid4())}
    if "PAXMESH_TOKEN" in os.environ:
        headers["Authorization"] = "Bearer " + os.environ["PAXMESH_TOKEN"]
    data = None if body is None else json.dumps(body).encode()
    until = time.monotonic() + 300
    while time.monotonic() < until:
        url = f"{next(nodes)}/v1/groups/main/{path}?{urlencode(query)}"
        try:
            return json.loads(urlopen(Request(url, data, headers, method=method), timeout=40).read() or "{}")
        except HTTPError as error:
            if error.code < 500:
                problem = json.load(error)
                if problem["code"] == refusal:
                    return None
                raise ValueError(problem["detail"])
        except (OSError, HTTPException):
            pass
        time.sleep(0.5)
    raise TimeoutError("no node answered; the request might have taken effect")

def order(customer):
    # A quota: ten orders a minute.
    quota = {"add": 1, "max": 10, "ttlMs": 60_000}
    if ask("PATCH", "kv", quota, refusal="precondition-failed", key=f"orders/{customer}") is None:
        sys.exit(f"{customer} must wait")
    # An event, which survives the death of any server.
    ask("POST", "streams", {"customer": customer}, name="orders")
    print(customer, "has ordered")

def work():
    # A consumer, which gets each order at least once.
    ask("PUT", "consumers", {"streamPrefix": "orders"}, name="invoices")
    while True:
        batch = ask("POST", "batches", name="invoices", waitMs=10_000, limit=1, lendMs=40_000)
        for each in batch["values"]:
            print_invoice(each["value"]["customer"])
        if batch["cursor"] is not None:
            save = {"saveConsumer": {"name": "invoices", "cursor": batch["cursor"]}}
            ask("POST", "kv", {"then": [save]}, refusal="precondition-failed")

def print_invoice(customer):
    # A lock, so that only one program uses the printer. It lasts at least 20 seconds from `start`.
    while True:
        start = time.monotonic()
        lock = ask("PUT", "locks", {"owner": me, "ttlMs": 20_000}, refusal="lock-held", name="printer", waitMs=10_000)
        if lock is not None and time.monotonic() < start + 15:
            break
    print("invoice for", customer, flush=True)
    ask("DELETE", "locks", {"fence": lock["fence"]}, name="printer")

work() if sys.argv[1] == "work" else order(sys.argv[2])
