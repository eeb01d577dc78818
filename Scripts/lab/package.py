"""Builds the Debian package, and uses its services on booted computers."""

import json
import os
import shlex
import subprocess
import sys
from pathlib import Path

from lab import ROOT
from lab.commands import JSON, last_json
from lab.errors import expect
from lab.systemd import Host

TOOLS = (
    "/lib/systemd/systemd", "apt", "chromium", "curl", "deb-systemd-helper", "dpkg-shlibdeps",
    "nsenter", "sudo", "useradd",
)  # fmt: skip
QUESTION = "Describe the sea."
TOKEN_COUNT = 8
SAMPLING = f"--temperature 0 --max-tokens {TOKEN_COUNT}"


def build(bored: Path, directory: Path) -> None:
    subprocess.run(
        [ROOT / "Packaging/deb.sh", bored, directory],
        env=os.environ | {"COMPRESSION": "none"}, stdout=subprocess.DEVNULL, check=True,
    )  # fmt: skip


def curl(path: str, body: JSON) -> str:
    options = f"--silent --show-error --fail-with-body --json {shlex.quote(json.dumps(body))}"
    return f"curl {options} http://127.0.0.1:7777{path}"


def use_web_ui(computer: Host, source: str, model: str) -> JSON:
    """Asks QUESTION in a browser, after downloading the model from `source` if that is given."""
    address = computer.run("bored page --no-browser").split()[-1]
    driver = [sys.executable, "-B", str(ROOT / "Tests/Clients/fetch_in_page.py")]
    done = subprocess.run(
        [*computer.network, *driver, address, source, model, QUESTION, str(TOKEN_COUNT)],
        stdout=subprocess.PIPE, text=True, timeout=900, check=True,
    )  # fmt: skip
    page = last_json(done.stdout)
    expect(not page["errors"], f"the page logged errors: {page}")
    return page


def print_logs(computers: list[Host]) -> None:
    logs = """sudo journalctl --no-pager --no-hostname -n 80 -t bored
        sudo journalctl --no-pager --no-hostname --quiet -n 10 -p warning -t systemd
        tail -n 40 node.log 2> /dev/null; bored health; bored status"""
    for computer in computers:
        done = computer.attempt(logs)
        print(f"\n--- {computer.name} ---\n{done.stdout}{done.stderr}", flush=True)
