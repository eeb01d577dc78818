"""Runs a script's named network setups, each in a lab of its own."""

import argparse
import os
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from lab.core import Lab
from lab.errors import Failure, Unavailable
from lab.isolation import isolated
from lab.nodes import PORT

# Returns a measurement to print, if it has one.
Setup = Callable[[Lab], str | None]
SETUPS: dict[str, Setup] = {}
OWN_NODE = f"127.0.0.1:{PORT}"


def setup(function: Setup) -> Setup:
    SETUPS[function.__name__.replace("_", "-")] = function
    return function


def check_prompts(lab: Lab, *machines: str) -> None:
    """A client beside each node gets a response that both nodes computed."""
    machines = machines or ("anna", "bert")
    holders = {lab.nodes[machine].id for machine in machines}
    for machine in machines:
        if (chain := lab.prompt(machine, OWN_NODE)) != holders:
            raise Failure(f"{machine}'s prompt ran on {sorted(chain)}, not on {sorted(holders)}")


def run_setup(name: str, bored: Path, logs: Path | None) -> str:
    try:
        with Lab(bored, logs / name if logs else None) as lab:
            lab.environment = {"BORED_SWARM": "lab", "BORED_THREADS": "1"}
            try:
                verdict, detail = "ok", SETUPS[name](lab) or ""
            except Failure:
                for machine in lab.nodes:
                    print(f"{name}, {machine}:", *lab.log(machine).splitlines()[-30:], sep="\n  ")
                raise
    except Failure as failure:
        verdict, detail = "FAILED", str(failure)
    except Unavailable as reason:
        verdict, detail = "skipped", f"needs {reason}"
    print(f"{verdict:8}{name:31}{detail}".rstrip(), flush=True)
    return verdict


def main(description: str | None) -> int:
    listing = "\n".join(f"  {name:31}{function.__doc__}" for name, function in SETUPS.items())
    parser = argparse.ArgumentParser(
        description=description, epilog=f"setups:\n{listing}",
        formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("bored", type=Path, help="the program to check")
    parser.add_argument("setups", nargs="*", metavar="SETUP", help="by default all")
    parser.add_argument("--jobs", type=int, default=1, help="setups to run at once")
    parser.add_argument("--logs", type=Path, help="a directory to keep the nodes' logs in")
    options = parser.parse_intermixed_args()
    if unknown := [name for name in options.setups if name not in SETUPS]:
        parser.error(f"unknown setup: {', '.join(unknown)}")
    if options.jobs < 1 or not os.access(options.bored, os.X_OK):
        parser.error("name an executable, and at least one job")
    with isolated(skip_code=77), ThreadPoolExecutor(options.jobs) as pool:
        verdicts = list(pool.map(
            lambda name: run_setup(name, options.bored.resolve(), options.logs),
            options.setups or SETUPS))
    return 1 if "FAILED" in verdicts else 77 if "skipped" in verdicts else 0
