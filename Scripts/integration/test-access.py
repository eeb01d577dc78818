#!/usr/bin/env python3
"""Checks each cell of the table "Who can use a computer" in docs/operating/access.md.

usage: Scripts/integration/test-access.py BORED

For each row, a computer with a private model and a forwarded port is brought into that state.
Others then try to list, download and run the model with the ordinary commands. Needs what
network-setups.py needs; the exit code is 77 without.
"""

import json
import shutil
import sys
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
from lab import ROOT, hub_mirror, wide_model
from lab.core import Lab, command
from lab.errors import expect
from lab.hub import start_hub
from lab.isolation import isolated
from lab.nodes import PORT
from lab.waiting import wait_for

LAN_ADDRESS = "192.168.1.2"
VECTORS = json.loads((ROOT / "Tests/Vectors/curated.json").read_text())
CURATED_CODE = bytes.fromhex(VECTORS["inviteCode"]).decode()


def client(lab: Lab, name: str, *arguments: str) -> str:
    """Runs a command in a data directory of its own: for `far` on the internet, else on the LAN."""
    machine = "far" if name == "far" else "home2"
    return lab.run(machine, *arguments, "--data", lab.data(name)).stdout


def admit(lab: Lab) -> None:
    client(lab, "former", "join", command(lab, "home", "invite"))
    wait_for("the member's access", lambda: "diary" in look(lab, "former", "20"))


def look(lab: Lab, name: str, seconds: str) -> str:
    return client(lab, name, "health", "--peer", endpoint(lab, name), "--wait", seconds)


def endpoint(lab: Lab, name: str) -> str:
    return lab.endpoint("home") if name == "far" else f"{LAN_ADDRESS}:{PORT}"


def circle(lab: Lab) -> None:
    command(lab, "home", "invite", "--guest")
    admit(lab)
    client(lab, "former", "leave")


def fleet(lab: Lab) -> None:
    admit(lab)
    command(lab, "home", "revoke", json.loads(client(lab, "former", "key", "--json"))["id"])


def lend(lab: Lab) -> None:
    lab.run("home", "join", CURATED_CODE, "--yes", "--wait", "0", "--data", lab.data("home"))
    wait_for("the second node", Path(lab.data("home"), "curated-node/node.json").exists)


def curate(lab: Lab) -> None:
    command(lab, "home", "curate", hub_mirror.SMALL, "--yes")


def leave(lab: Lab) -> None:
    admit(lab)
    command(lab, "home", "leave")
    shutil.rmtree(lab.data("former"))


STATES: dict[str, list[Callable[[Lab], None]]] = {
    "New installation": [],
    "Installation that has left its fleet": [leave],
    "Started by hand": [],
    "Circle": [circle],
    "Fleet": [fleet],
    "Volunteer": [lend],
    "Curator": [curate],
    "Volunteer in a fleet": [fleet, lend],
    "Started by hand, after leaving": [leave],
}


def abilities(lab: Lab, name: str, is_open: bool) -> str:
    """What a peer can do, in the table's words. Only a peer that should get in waits long."""
    seconds = "60" if is_open else "2"
    ask = ["prompt", "Hi", "--raw", "--model", "diary", "--max-tokens", "1", "--json"]
    ask += ["--peer", endpoint(lab, name), "--wait", seconds]
    if is_open:
        wait_for(f"{name} to see the model", lambda: "diary" in look(lab, name, seconds))
    can = {"list": is_open or "diary" in look(lab, name, seconds), "run": '"ids"' in client(lab, name, *ask)}
    client(lab, name, *ask, "--private")
    stored = map(json.loads, client(lab, name, "model", "list", "--json").splitlines())
    can["download"] = any(model["name"] == "diary" and model["piecesHere"] > 1 for model in stored)
    return ", ".join(what for what in can if can[what]).capitalize() or "Nothing"


def check(row: list[str]) -> None:
    state, *cells = row
    with Lab(Path(sys.argv[1])) as lab:
        lab.build("home=cone:2", "far=open")
        lab.nft("home-router", f"add rule inet router open iifname wan udp dport {PORT} dnat ip to {LAN_ADDRESS}")
        lab.environment["BORED_THREADS"] = "1"
        if "installation" in state.lower():
            lab.environment["BORED_CLOSED"] = "1"
        if curate in STATES[state]:
            start_hub(lab, "far")
        wide_model.write(lab.directory / "diary.gguf", 2, 32)
        command(lab, "home", "model", "import", str(lab.directory / "diary.gguf"), "--name", "diary")
        lab.start_node("home", "--model", "diary", "--layers", "2", "--curated-disk", "100K",
                       "--dht-router", "127.0.0.1:6881")
        for step in STATES[state]:
            step(lab)
        wait_for("the owner's access", lambda: any(node["holdings"] for node in lab.health("home")))
        is_open = cells[0] != "Nothing"
        with ThreadPoolExecutor() as pool:
            seen = list(pool.map(lambda name: abilities(lab, name, is_open), ["near", "far", "former"]))
        expect(seen == cells, f"{state}: the table says {cells}, but peers can do {seen}")
        status = lab.run("home", "status", "--data", lab.data("home")).stdout
        expect(("access: Anyone" if is_open else "access: Only") in status, f"{state}: {status}")
    print(f"ok  {state}", flush=True)


def main() -> None:
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    text = (ROOT / "docs/operating/access.md").read_text().partition("## Who can use a computer")[2]
    lines = [line for line in text.partition("\n## ")[0].splitlines() if line.startswith("|")]
    rows = [[cell.strip() for cell in line.strip("|").split("|")] for line in lines[2:]]
    expect([row[0] for row in rows] == list(STATES), "the table has other rows than this test")
    with isolated(prepare=hub_mirror.download, skip_code=77), ThreadPoolExecutor(3) as pool:
        list(pool.map(check, rows))


if __name__ == "__main__":
    main()
