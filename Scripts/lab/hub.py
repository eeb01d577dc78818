"""Runs the mirror of Hugging Face on one of a lab's machines."""

import sys

from lab import PACKAGE
from lab.core import Lab
from lab.waiting import wait_for

HUB = """import hub_mirror, signal, sys
with hub_mirror.serving(sys.argv[1]) as server:
    print(server.url, flush=True)
    signal.pause()"""


def start_hub(lab: Lab, machine: str) -> None:
    """Later commands and nodes download from that machine."""
    lab.environment["PYTHONPATH"] = str(PACKAGE)
    lab.spawn(machine, "hub", [sys.executable, "-B", "-c", HUB, lab.public_ipv4(machine)])
    wait_for("the hub", lambda: "http" in lab.log("hub"))
    lab.environment |= {"HF_ENDPOINT": lab.log("hub").strip(), "no_proxy": "*"}
