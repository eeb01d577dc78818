#!/usr/bin/env python3
"""Checks that a node keeps its computer awake while it works, and that requests wake it.

usage: Scripts/integration/test-sleep.py BORED

Nothing is suspended: a stopped process stands for a sleeping computer, a UDP listener for its
network adapter, and a script for systemd-inhibit. Needs what network-setups.py needs, and curl; the
exit code is 77 without.
"""

import json
import os
import signal
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
from lab import wide_model
from lab.commands import JSON, Process, attempt, output
from lab.core import Lab, command
from lab.errors import expect
from lab.household import PROMPT, check
from lab.isolation import isolated
from lab.waiting import until

# Continues a process on the first magic packet for a MAC address.
ADAPTER = """
import os, signal, socket, sys
s = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
s.bind(("", 9))
print("bound", flush=True)
while s.recv(200) != bytes([255] * 6) + bytes.fromhex(sys.argv[1].replace(":", "")) * 16:
    pass
os.kill(int(sys.argv[2]), signal.SIGCONT)
"""


def mock_logind(lab: Lab) -> Path:
    """Gives desk a system bus. Returns the file that gets the ID of the lock's holder."""
    run, holder = lab.directory / "run", lab.directory / "holder"
    (run / "dbus").mkdir(parents=True)
    (run / "dbus/system_bus_socket").touch()
    (run / "systemd-inhibit").write_text(f"#!/bin/sh\necho $$ > {holder}\nexec sleep 600\n")
    (run / "systemd-inhibit").chmod(0o755)
    lab.run_directories["desk"] = run
    lab.environment["PATH"] = f"{run}:{os.environ['PATH']}"
    return holder


def is_locked(holder: Path) -> bool:
    try:
        return Path(f"/proc/{int(holder.read_text())}/cmdline").read_text() != ""
    except (OSError, ValueError):
        return False


def suspend_desk(lab: Lab) -> Process:
    node = lab.nodes["desk"].process
    mac = lab.shell("desk", "cat /sys/class/net/eth0/address").strip()
    adapter = lab.spawn("desk", "adapter", [sys.executable, "-c", ADAPTER, mac, str(node.pid)])
    until("the adapter listens", lambda: lab.log("adapter"))
    node.send_signal(signal.SIGSTOP)
    return adapter


def model_once_desk_is(lab: Lab, *states: str) -> JSON:
    """What the laptop's `bored status` says about the model."""

    def look() -> JSON | None:
        done = lab.run("laptop", "status", "--json", "--data", lab.data("laptop"))
        status = json.loads(done.stdout)["fleet"]
        is_due = any(c["name"] == "desk" and c["state"] in states for c in status["computers"])
        return next((each for each in status["models"] if is_due and each["name"] == "big"), None)

    return until(f"desk is {states[0]}", look)


def call_server(lab: Lab, path: str, *options: str) -> str:
    words = ["curl", "-s", "--noproxy", "*", f"http://127.0.0.1:7777{path}", *options]
    return attempt(*lab.inside("laptop", words), seconds=150).stdout


def main() -> None:
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    with isolated("curl", skip_code=77), Lab(Path(sys.argv[1])) as lab:
        lab.environment |= {"BORED_THREADS": "1", "BORED_NO_PORT_MAPPING": "1"}
        for machine in ("desk", "laptop"):
            lab.add_computer(machine)
        holder = mock_logind(lab)
        wide_model.write(file := lab.directory / "big.gguf", 2, 256)
        command(lab, "desk", "model", "import", str(file), "--name", "big")
        lab.start_node("desk", "--name", "desk", "--layers", "64", "--wake-on-lan")
        lab.start_node("laptop", "--name", "laptop", "--no-shared-models")
        command(lab, "laptop", "join", command(lab, "desk", "invite"))
        model_once_desk_is(lab, "ready", "working")
        check("an idle node takes no lock", not is_locked(holder))
        prompt = [*PROMPT, "--data", lab.data("laptop")]

        suspend_desk(lab)
        model = model_once_desk_is(lab, "offline")
        check("a sleeping computer's model is available", model["state"] == "not loaded")
        # This is too short to hear of desk's return by chance.
        done = lab.run("laptop", *prompt, "--wait", "30")
        check("a prompt wakes it", "waking desk" in done.stderr and output(done))
        until("the node holds the lock", lambda: is_locked(holder))

        lab.spawn("laptop", "server", [lab.bored, "serve", "--data", lab.data("laptop")])
        until("the server listens", lambda: call_server(lab, "/health"))
        adapter = suspend_desk(lab)
        body = json.dumps({"model": "big", "prompt": "Hi", "max_tokens": 2})
        reply = call_server(lab, "/v1/completions", "--json", body)
        expect("choices" in reply, f"the API said: {reply}")
        # The adapter may still be exiting when the reply arrives.
        check("so does an API request", until("the adapter has ended", lambda: adapter.poll() == 0))

        lab.nodes["desk"].kill()
        until("the lock has gone with its node", lambda: not is_locked(holder))
        lab.nodes["laptop"].stop()
        lab.start_node("laptop", "--name", "laptop", "--no-shared-models")
        done = lab.run("laptop", *prompt, "--wait", "10")
        expect("desk did not wake" in done.stderr, f"the prompt said: {done.stderr}")
        check("a computer that stays off fails the prompt", done.returncode)

        lab.start_node("desk", "--name", "desk")
        model_once_desk_is(lab, "ready", "working")
        lab.nodes["desk"].stop()
        model = model_once_desk_is(lab, "offline")
        check("without the option, nobody wakes it", "Turn on desk" in model.get("remedy", ""))


if __name__ == "__main__":
    main()
