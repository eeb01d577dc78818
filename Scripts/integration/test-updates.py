#!/usr/bin/env python3
"""Updates, damages and repairs a model that needs all three computers of a household.

usage: test-updates.py BORED    (root, iproute2, curl)
"""

import contextlib
import json
import mmap
import os
import sys
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))

from lab.commands import JSON, attempt
from lab.core import Lab, command
from lab.household import MACHINES, check
from lab.hub_home import HubHome
from lab.isolation import isolated
from lab.publisher import llama
from lab.waiting import until

PULL = ("pull", "maker/tale", "--name", "tale", "--json")
RUN = ("run", "tale", "Once", "--seed", "1", "--max-tokens", "40")
CHAT = {
    "model": "tale", "messages": [{"role": "user", "content": "Once"}], "seed": 1, "max_tokens": 40}
LAYER_BYTES = 820_000


class Home(HubHome):
    def start_node(self, machine: str, *options: str) -> None:
        super().start_node(machine, "--layers", "2", *options)

    def publish(self, seed: int, template: str) -> tuple[str, str]:
        """Returns the digest and the response that a computer without a past gets."""
        self.hub.publish("maker/tale", llama(seed, template))
        data = ("--data", self.lab.data(f"fresh-{seed}-{template}"))
        digest = json.loads(self.lab.run("bench", *PULL, *data).stdout)["digest"]
        self.hub.sent_bytes = 0
        return digest, self.lab.run("bench", *RUN, "--alone", *data).stdout.strip()

    def chat(self, machine: str) -> str:
        reply = self.call(machine, "/v1/chat/completions", CHAT)
        return str(reply["choices"][0]["message"]["content"] if "choices" in reply else reply)

    def layers(self, machine: str) -> set[Path]:
        found = set()
        for path in self.pieces(machine):
            with contextlib.suppress(FileNotFoundError):
                if not path.suffix and abs(path.stat().st_size - LAYER_BYTES) < 10_000:
                    found.add(path)
        return found

    def listed(self) -> list[JSON]:
        models = map(json.loads, self.run("desk", "list", "--json").splitlines())
        return [model for model in models if model["name"] == "tale"]


@contextlib.contextmanager
def steady_load(home: Home, texts: set[str]) -> Iterator[None]:
    done = threading.Event()

    def ask(machine: str) -> list[str]:
        return [home.chat(machine) for _ in iter(lambda: done.wait(0.02), True)]

    with ThreadPoolExecutor() as pool:
        replies = pool.map(ask, ["desk", "laptop", "laptop"])
        try:
            time.sleep(1)
            yield
            time.sleep(3)
        finally:
            done.set()
        seen = [text for each in replies for text in each]
    check(f"none of {len(seen)} requests fails {set(seen) - texts or ''}", set(seen) <= texts)


def update(home: Home, old: str, seed: int, template: str) -> str:
    digest, new = home.publish(seed, template)
    with steady_load(home, {old, new}):
        pulled = json.loads(home.run("desk", *PULL))
        check("the update equals a fresh pull", pulled["digest"] == digest and new != old)
        until("both servers switch", lambda: home.chat("desk") == home.chat("laptop") == new)
    until("the pin follows the name", lambda: [
        (model["digest"], model["isPinned"]) for model in home.listed()] == [(digest, True)])
    return new


def rot(path: Path) -> bytes:
    """Damages a file, and returns what it was. On tmpfs, this changes none of its times."""
    with path.open("r+b") as file, mmap.mmap(file.fileno(), 0) as pages:
        before = pages[:]
        pages[4096:400_000] = bytes(400_000 - 4096)
    return before


def await_repair(path: Path, right: bytes) -> None:
    def is_right() -> bool:
        with contextlib.suppress(FileNotFoundError):
            return path.read_bytes() == right
        return False

    until("the piece is repaired", is_right, 90)


def check_updates(home: Home) -> str:
    _, text = home.publish(1, "A")
    home.run("desk", *PULL)
    home.run("desk", "model", "load", "tale")
    texts = {home.run(machine, *RUN).strip() for machine in MACHINES}
    check("a name and a seed give the same text everywhere", texts == {text})
    home.hub.sent_bytes = 0
    is_current = "up to date" in home.run("desk", "pull", "tale")
    check("a second pull downloads nothing", is_current and home.hub.sent_bytes < 2000)
    for machine in ("desk", "laptop"):
        home.serve(machine)
    before = [home.layers(machine) for machine in MACHINES]
    text = update(home, text, 1, "B")
    check("a new template downloads no layer", home.hub.sent_bytes < LAYER_BYTES)
    check("nor does it copy one", before == [home.layers(machine) for machine in MACHINES])
    return update(home, text, 2, "B")


def check_repairs(home: Home, text: str) -> None:
    path = max(home.layers("laptop"), key=lambda each: each.stat().st_mtime)
    right = rot(path)
    home.chat("laptop")
    doctor = home.lab.run("laptop", "doctor", "--data", home.lab.data("laptop"))
    check("doctor finds a rotten piece", "has damaged 1 piece" in doctor.stdout)
    await_repair(path, right)
    status = home.lab.run("laptop", "status", "--data", home.lab.data("laptop"))
    check("status remembers it", "disk errors" in status.stdout)
    until("a peer's copy is in use", lambda: home.chat("laptop") == text)
    # A server that has the piece loaded would learn of its damage, and have it hashed again.
    for server in home.servers.values():
        server.terminate()
        server.wait()
    for machine in MACHINES:
        home.lab.nodes[machine].stop()
    path = Path(home.lab.data("desk"), "models/pieces", path.name)
    rot(path)
    home.hub.sent_bytes = 0
    check("a repair is not called up to date", "what was missing" in home.run("desk", *PULL[:-1]))
    is_small = home.hub.sent_bytes < 2 * LAYER_BYTES
    check("a pull repairs it, and downloads no other", path.read_bytes() == right and is_small)
    rot(path)
    os.utime(path.with_suffix(".checked"), (time.time() - 8 * 86400,) * 2)
    home.start_node("desk")
    await_repair(path, right)
    check("so does a lone node after a week", "has damaged" in home.lab.nodes["desk"].log)


def check_absence(home: Home) -> None:
    digest, text = home.publish(3, "B")
    home.run("desk", *PULL)
    home.start_node("laptop")
    record = Path(home.lab.data("laptop"), "models/manifests", digest + ".record")
    until("one computer switches", record.exists)
    home.lab.nodes["desk"].stop()
    before = home.layers("attic")
    home.start_node("attic")
    until("the hub stands in for the puller", lambda: len(home.layers("attic") - before) >= 2, 90)
    home.start_node("desk")
    until("computers that were off catch up", lambda: home.run("attic", *RUN).strip() == text)
    home.await_all()
    home.run("attic", "rm", "tale")
    until("rm deletes every version", lambda: not any(map(home.layers, MACHINES)))


def check_search(home: Home) -> None:
    token = command(home.lab, "desk", "page").partition("#owner=")[2].split()[0]

    def post(route: str, body: JSON) -> JSON:
        words = ["curl", "-s", "--noproxy", "*", "-H", f"X-Owner-Token: {token}"]
        words += ["--json", json.dumps(body), f"http://127.0.0.1:7777/mesh/{route}"]
        return dict(json.loads(attempt(*home.lab.inside("desk", words)).stdout))

    source = post("search", {"query": "tale"})["models"][0]["repository"]
    check("the web UI finds and plans a model", post("plan", {"source": source})["tokensPerSecond"])
    home.hub.publish("maker/saga-2-8b", {})
    error = home.lab.run("desk", "pull", "saga2:8b", "--data", home.lab.data("desk")).stderr
    check("one of Ollama's names leads to a repository", "bored pull maker/saga-2-8b" in error)


def check_revisions(home: Home) -> None:
    data = Path(home.lab.data("revisions"))

    def pull(*words: str) -> str:
        done = home.lab.run("bench", "pull", *words, "--data", str(data))
        return done.stdout + done.stderr

    home.hub.publish("maker/ode", llama(7, "A"))
    first = "maker/ode@" + list(home.hub.commits)[-1]
    pull("maker/ode", "--name", "poem")
    pull(first, "--name", "kept")
    home.hub.publish("maker/ode", llama(7, "B"))
    said = pull("maker/ode")
    check("an update spares a kept revision", "Updated poem" in said and first in said)
    check("which says that it is not the latest", "maker/ode --name kept" in pull("kept"))
    home.hub.publish("maker/ode", llama(7, "{{ 'O'Brien' }}"))
    check("a broken template is refused", "poem was not updated" in pull("poem"))
    home.hub.publish("heir/ode", llama(7, "C"))
    home.hub.listings["maker/ode"] = home.hub.listings["heir/ode"]
    digest = json.loads(pull("poem", "--json").splitlines()[0])["digest"]
    check("a renamed repository is the same", f"{digest}: up to date" in pull("heir/ode"))
    (data / "models/manifests" / digest).write_bytes(b"")
    check("a pull by name repairs a manifest", digest in pull("poem"))


def main() -> None:
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    logs = Path(".build/update-logs")
    with isolated("curl", in_memory=True), Lab(Path(sys.argv[1]), logs) as lab:
        home = Home(lab)
        check_revisions(home)
        home.join()
        text = check_updates(home)
        check_search(home)
        check_repairs(home, text)
        check_absence(home)


if __name__ == "__main__":
    main()
