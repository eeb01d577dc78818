"""Tries every route of a real `bored serve` with every kind of key, from loopback and from a LAN.

    try_routes.py BORED

The expected results are written here, independently of the server's table. The routes come from
the API reference, which `RouteTests` keeps equal to that table.
"""

import re
import sqlite3
from pathlib import Path

from real_server import LAN, LOOPBACK, Server, bearer, eventually, ip, isolate

REFERENCE = (Path(__file__).resolve().parents[2] / "docs/reference/http-api.md").read_text()

# The status for a caller that is admitted, and sends `{}` or names something that doesn't exist.
PUBLIC = {"GET /": 200, "GET /page/{id}": 404, "GET /health": 200}
CLIENTS = {
    "POST /v1/chat/completions": 400, "POST /v1/completions": 400, "POST /infill": 400,
    "POST /completion": 400, "POST /tokenize": 400, "POST /detokenize": 400,
    "POST /apply-template": 400, "POST /v1/chat/completions/input_tokens": 400,
    "POST /v1/responses": 400, "POST /v1/responses/input_tokens": 400, "POST /v1/embeddings": 400,
    "POST /v1/rerank": 400, "POST /v1/reranking": 400, "POST /v2/rerank": 400,
    "GET /v1/models": 200, "GET /v1/models/{id}": 404,
    "POST /v1/files": 400, "GET /v1/files": 200, "GET /v1/files/{id}": 404,
    "GET /v1/files/{id}/content": 404, "DELETE /v1/files/{id}": 404,
    "POST /v1/batches": 400, "GET /v1/batches": 200, "GET /v1/batches/{id}": 404,
    "POST /v1/batches/{id}/cancel": 404,
    "POST /v1/messages": 400, "POST /v1/messages/count_tokens": 400,
    "POST /api/chat": 400, "POST /api/generate": 400, "POST /api/embed": 400,
    "POST /api/embeddings": 400, "GET /api/tags": 200, "GET /api/ps": 200, "POST /api/show": 400,
    "POST /api/pull": 400, "GET /api/version": 200,
    "GET /v1/usage": 400, "GET /mesh": 200, "POST /mesh/pdf": 400,
}  # fmt: skip
OPERATORS = {"GET /metrics": 200}
OWNER = {
    "GET /mesh/action": 200, "GET /mesh/earnings": 200, "GET /mesh/jobs": 200,
    "POST /mesh/jobs/cancel": 400, "POST /mesh/search": 400, "POST /mesh/plan": 400,
    "POST /mesh/fetch": 400, "POST /mesh/load": 400, "POST /mesh/unload": 400,
    "POST /mesh/cancel": 202, "POST /mesh/delete": 400, "DELETE /api/delete": 400,
    "POST /mesh/pause": 400, "POST /mesh/resume": 400, "POST /mesh/revoke": 400,
    "POST /mesh/invite": 400, "POST /mesh/join": 400,
    "POST /mesh/share": 200, "POST /mesh/unshare": 200,
}  # fmt: skip
ROUTES = PUBLIC | CLIENTS | OPERATORS | OWNER
# These change which keys work, so the owner calls them only through `bored page`.
DISRUPTIVE = ["POST /mesh/share", "POST /mesh/unshare"]

ADMITTED = {
    "nobody": PUBLIC,
    "phone": PUBLIC | CLIENTS,
    "customer": PUBLIC | CLIENTS | {"GET /v1/usage": 200},
    "operator": PUBLIC | CLIENTS | OPERATORS,
    "owner": ROUTES,
}


def try_all(server, host, callers):
    """`callers` has a name, the headers and the expected role of each."""
    wrong = []
    for name, headers, role in callers:
        for route in ROUTES:
            if role == "owner" and route in DISRUPTIVE:
                continue
            lacks_token = route in OWNER and "X-Owner-Token" not in headers
            refusal = 401 if role == "nobody" and not lacks_token else 403
            expected = ADMITTED[role].get(route, refusal)
            method, path = route.replace("{id}", "none").split()
            body = "{}" if method != "GET" else None
            status, text = server.send(headers, f"{method} {path}", body, host)
            # A server without Poppler or Landlock refuses the file, not the caller.
            if status != expected and not (path == "/mesh/pdf" and "PDF" in text and expected == 400):
                wrong.append(f"{name} at {host}, {route}: {status}, not {expected}: {text[:200]}")
            if route not in ADMITTED[role]:
                for other in [f"{method} {path}/", f"{method} /v1{path}", f"HEAD {path}"]:
                    if server.send(headers, other, None, host)[0] not in [401, 403, 404]:
                        wrong.append(f"{name} at {host} gets past with {other}")
    assert not wrong, "\n".join(wrong)


def former_and_current_phone(server):
    former = server.share()
    server.run("page", "--unshare")
    return former, server.share()


def a_server_without_keys(program):
    with Server(program, "open", "--listen", "0.0.0.0:7777", "--no-key") as server:
        callers = [
            ("no key", {}, "operator"),
            ("any key", bearer("any"), "operator"),
            ("token", server.token(), "owner"),
        ]
        for host in [LOOPBACK, LAN]:
            try_all(server, host, callers)


def a_server_that_is_shared(program):
    with Server(program, "shared") as server:
        assert server.send({}, "GET /health", host=LAN)[0] is None
        former, phone = former_and_current_phone(server)
        owner = ("token", server.token(), "owner")
        try_all(server, LOOPBACK, [("no key", {}, "operator"), ("phone", phone, "operator"), owner])
        others = [("no key", {}, "nobody"), ("former", former, "nobody"), ("phone", phone, "phone")]
        try_all(server, LAN, [*others, owner])


def a_server_with_customers(program, key):
    with Server(program, f"customers-{key}", key=key) as server:
        former, phone = former_and_current_phone(server)
        customer, revoked = server.add_customer("acme"), server.add_customer("gone")
        server.run("api-key", "revoke", "gone")
        token, own = server.token(), bearer(key or "unset")
        callers = [
            ("no key", {}, "nobody"),
            ("wrong key", bearer("wrong"), "nobody"),
            ("former phone", former, "nobody"),
            ("revoked customer", revoked, "nobody"),
            ("phone", phone, "phone"),
            ("customer", customer, "customer"),
            ("server's key", own, "operator" if key else "nobody"),
            ("token", token, "nobody" if key else "owner"),
            ("token and server's key", token | own, "owner"),
        ]
        for host in [LOOPBACK, LAN]:
            try_all(server, host, callers)


def each_key_has_its_own_data(program):
    with Server(program, "data", key="mine") as server:
        keys = {"owner": bearer("mine"), "phone": server.share()}
        keys |= {name: server.add_customer(name) for name in ["acme", "other"]}
        held = {}

        def use(name):
            held[name] = server.run_batch(keys[name])
            cached = [
                server.complete(keys[name], 100)["usage"]["prompt_tokens_details"]["cached_tokens"]
                for _ in range(2)
            ]
            assert cached[0] == 0 < cached[1], f"{name} has found {cached} tokens cached"

        def check(name):
            assert server.listed(keys[name]) == held[name], name
            for id in set().union(*held.values()) - held[name]:
                for route in [each for each in CLIENTS if "{id}" in each]:
                    status, _ = server.send(keys[name], route.replace("{id}", id))
                    assert status == 404, f"{name}, {route}: {status}"

        for name in keys:
            use(name)
        for name in keys:
            check(name)
        _, running = server.start_batch(keys["phone"], count=20_000, length=200)
        server.run("page", "--unshare")
        keys["next phone"] = server.share()
        use("next phone")
        check("next phone")
        # No key can ask for that batch any longer.
        index = sqlite3.connect(f"{server.data}/batches/index.db", timeout=60)
        query = "SELECT object FROM batches WHERE id = ? AND ended"
        ended = eventually(lambda: index.execute(query, [running]).fetchall(), "the batch ends")
        assert "invalid_api_key" in ended[0][0], ended


def main():
    documented = set(re.findall(r"^\| `([A-Z]+ /\S*)`", REFERENCE, re.MULTILINE))
    assert documented == set(ROUTES), f"say here who may call {documented ^ set(ROUTES)}"
    program = isolate()
    ip(f"address add {LAN}/24 dev lo")
    a_server_without_keys(program)
    a_server_that_is_shared(program)
    for key in ["mine", None]:
        a_server_with_customers(program, key)
    each_key_has_its_own_data(program)


if __name__ == "__main__":
    main()
