"""Damages, empties, deletes and rolls back each file that decides who may use `bored serve`.

    damage_keys.py BORED [SEED]

After each, nobody may have gained access or see another's files, the owner must still get
responses, and `bored status` must name the file if a key or a stored file has stopped working.
"""

import json
import random
import shutil
import sqlite3
import subprocess
import sys
from pathlib import Path

from real_server import LAN, Server, bearer, eventually, ip, isolate

FILES = ["api-keys.db", "api-keys.seal", "phone-key", "phone-key.seal", "batches/index.db"]


class History:
    """The homes `earlier` and `later`. In between, a key of every kind has been withdrawn."""

    def __init__(self, program):
        with Server(program, "later") as server:
            self.valid = {name: server.add_customer(name) for name in ["acme", "rotated"]}
            self.withdrawn = {
                "no key": {},
                "revoked": server.add_customer("revoked"),
                "expired": server.add_customer("expired"),
                "replaced": self.valid["rotated"],
                "former phone": server.share(),
            }
            self.held = {"acme": server.run_batch(self.valid["acme"])}
        shutil.copytree("later", "earlier")
        with server:
            server.run("api-key", "revoke", "revoked")
            server.run("api-key", "set", "expired", "--until", "2020-01-01")
            rotated = server.run("api-key", "rotate", "rotated", "--until", "2020-01-01")
            server.run("page", "--unshare")
            self.valid |= {"rotated": bearer(rotated.strip()), "phone": server.share()}
            self.held["rotated"] = set()
            self.held["phone"] = server.run_batch(self.valid["phone"])
            self.held["owner"] = server.run_batch(server.token())
            server.complete(self.valid["acme"])
            eventually(lambda: journals("later"), "a journal is written")
        # The server was killed, so its journal remains.
        (self.journal,) = journals("later")


def journals(home):
    paths = Path(home, ".bored/api-keys.journal").glob("*")
    return [path.name for path in paths if path.name.isdigit() and path.stat().st_size]


def harms(name, dice):
    """Yields a description and the new contents of a file, which are None to delete it."""
    good, earlier = Path("later/.bored", name).read_bytes(), Path("earlier/.bored", name)
    yield "deleted", None
    yield "emptied", b""
    yield "truncated", good[: dice.randrange(1, len(good) - 1)]
    if earlier.exists():
        yield "rolled back", earlier.read_bytes()
    # Most of a database is padding and schema, so these aim at its rows.
    places = [at for at, byte in enumerate(good) if byte and (at >= 4096 or len(good) < 4096)]
    for at in dice.sample(places, 4 if name.endswith(".db") else 1):
        flipped = good[at] ^ 1 << dice.randrange(8)
        yield f"flipped at {at}", good[:at] + bytes([flipped]) + good[at + 1 :]
    if name == "batches/index.db":
        # The number of a file's holder becomes the owner's, which is zero.
        rows = sqlite3.connect(Path("later/.bored", name)).execute("SELECT customer FROM files")
        number = max((row[0] for row in rows), key=abs).to_bytes(8, "big", signed=True)
        yield "zeroed", good.replace(number, bytes(8), 1)


def check(server, history):
    """Returns whether everything still works, and fails if anyone has gained something."""
    token = server.token()
    server.complete(token)
    for name, headers in history.withdrawn.items():
        for host in ["127.0.0.1", LAN]:
            status, _ = server.send(headers, "GET /v1/models", host=host)
            assert status in [401, 503, None], f"{name} gets {status} at {host}"
    works = True
    for name, headers in (history.valid | {"owner": token}).items():
        listed = server.listed(headers)
        foreign = set().union(*history.held.values()) - history.held[name]
        assert not listed & foreign, f"{name} sees another's files"
        works &= server.send(headers, "GET /v1/models")[0] == 200
        works &= len(listed) == len(history.held[name])
    return works


def copy_of_later(program):
    shutil.rmtree("harmed", ignore_errors=True)
    shutil.copytree("later", "harmed")
    return Server(program, "harmed")


def status(server):
    return server.run("status", "--json", check=False)


def each_file_fails_closed(program, history, dice):
    for name in [*FILES, f"api-keys.journal/{history.journal}"]:
        for harm, contents in harms(name, dice):
            server = copy_of_later(program)
            path = Path(server.data, name)
            path.unlink()
            if contents is not None:
                path.write_bytes(contents)
            print(name, harm, flush=True)
            with server:
                if "journal" in name:
                    usage = json.loads(server.run("api-key", "list", "--json").splitlines()[0])
                    assert usage["total"]["requests"] <= 2 and usage["total"]["tokens"] < 20, usage
                    assert check(server, history)
                    assert not contents or "journal" in status(server)
                # A flipped bit in a stored file's expiry, for instance, only hides that file.
                elif not check(server, history) and not ("index" in name and "flipped" in harm):
                    assert name.split(".")[0] in status(server), status(server)


def the_owner_token_is_repaired(program, history):
    with copy_of_later(program) as server:
        token, paths = server.token(), list(Path(server.data).glob("owner-token-*"))
        stale = Path("earlier/.bored", paths[0].name).read_bytes()
        for contents in [None, b"", b"\xff" * 65, stale]:
            for path in paths:
                path.unlink() if contents is None else path.write_bytes(contents)
            old = {"X-Owner-Token": stale.decode().strip()}
            assert server.send(old, "GET /mesh/action")[0] == 403
            eventually(lambda: server.token() == token, "the token is back")
        assert check(server, history)
        assert not any(name.split(".")[0] in status(server) for name in FILES), status(server)


def the_remedies_work(program, history):
    server = copy_of_later(program)
    shutil.copy("earlier/.bored/api-keys.db", server.data)
    with server:
        assert "delete api-keys.seal" in server.output()
        # A change to one customer must not confirm the others.
        server.complete(server.add_customer("expired"))
        server.complete(history.valid["acme"])
        assert server.send(history.withdrawn["revoked"], "GET /v1/models")[0] == 401
        Path(server.data, "api-keys.seal").unlink()
        server.complete(history.withdrawn["revoked"])
    Path(server.data, "api-keys.db").unlink()
    with server:
        assert "delete both api-keys.db and api-keys.seal" in server.output()
    for words in [["list"], ["list", "--json"], ["revoke", "acme"], ["rotate", "acme"]]:
        done = subprocess.run(
            [program, "api-key", *words], env=server.variables, capture_output=True, text=True,
            check=False,
        )  # fmt: skip
        assert done.returncode == 1 and "api-keys.db is missing" in done.stderr, done
    Path(server.data, "api-keys.seal").unlink()
    with server:
        server.complete({})


def main():
    program = isolate()
    ip(f"address add {LAN}/24 dev lo")
    history = History(program)
    each_file_fails_closed(program, history, random.Random(int((sys.argv + ["1"])[2])))
    the_owner_token_is_repaired(program, history)
    the_remedies_work(program, history)


if __name__ == "__main__":
    main()
