#!/usr/bin/env python3
"""Uses a model that fits no computer through the Debian package, with default settings.

usage: Scripts/integration/test-large-package.py BORED MODEL [--spread]

MODEL is a chat model's GGUF file or safetensors directory. Each of three computers runs systemd, and
is limited to three quarters of its size. Needs root, 5 GB more memory than MODEL's size, and disk
space for two more copies.
"""

import itertools
import json
import re
import shlex
import shutil
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
from lab import package
from lab.commands import output
from lab.computers import Hardware
from lab.core import Lab
from lab.household import CABLE, MACHINES, PATIENCE, check, forget_pages
from lab.isolation import isolated
from lab.package import QUESTION, SAMPLING, TOKEN_COUNT
from lab.systemd import Host, swift_runtime
from lab.waiting import until


def run(host: Host, command: str) -> str:
    return output(host.attempt(command, PATIENCE), f"{host.name}$ {command}")


def in_terminal(host: Host) -> str:
    return run(host, f"bored run big '{QUESTION}' {SAMPLING} < /dev/null")


def in_web_ui(host: Host) -> str:
    return str(package.use_web_ui(host, "", "big")["text"])


def in_api(host: Host) -> str:
    request = {
        "model": "big", "messages": [{"role": "user", "content": QUESTION}],
        "temperature": 0, "max_tokens": TOKEN_COUNT,
    }  # fmt: skip
    reply = json.loads(run(host, package.curl("/v1/chat/completions", request)))
    return str(reply["choices"][0]["message"]["content"])


def letters(text: str) -> str:
    """The part of a response that rendering it as Markdown leaves alone."""
    return "".join(filter(str.isalpha, text))


def resident_bytes(host: Host) -> int:
    command = "for p in $(pidof bored); do sudo grep ^Pss: /proc/$p/smaps_rollup; done"
    return sum(map(int, re.findall(r"\d+", run(host, command)))) << 10


def pieces(host: Host) -> set[Path]:
    files = (host.computer.directory / "root/var/lib/bored/models/pieces").iterdir()
    return {path for path in files if not path.suffix}


def shut_down(hosts: list[Host]) -> None:
    for host in hosts:
        host.shut_down()
        for path in pieces(host):
            forget_pages(path)


def check_clients(hosts: list[Host], expected: str, is_spread: bool) -> None:
    desk, laptop, attic = hosts
    page = package.use_web_ui(laptop, "", "big")
    check(f"the first response comes from {page['computers']}", letters(page["text"]) == expected)
    if not is_spread:
        check("after a wait that showed its time", any(" left" in line for line in page["waits"]))
    for host, ask in itertools.product((desk, laptop, attic), (in_api, in_terminal, in_web_ui)):
        text = ask(host)
        check(f"{ask.__name__} on {host.name}: {text!r}", letters(text) == expected)
    loads = [resident_bytes(host) / (host.computer.hardware.memory_bytes or 1) for host in hosts]
    check(f"they use at most {max(loads):.0%} of their memory", max(loads) <= 0.8)
    stored = [pieces(host) for host in hosts]
    for order in itertools.permutations(hosts):
        shut_down(hosts)
        for host in order:
            host.boot_again()
        text = in_terminal(order[0])
        check(f"booted as {[host.name for host in order]}", letters(text) == expected)
    run(laptop, "bored stop big")
    until("the memory is free", lambda: max(map(resident_bytes, hosts)) < 300 << 20)
    check("a stopped model frees its memory, and returns", letters(in_api(attic)) == expected)
    check("nothing more was copied", stored == [pieces(host) for host in hosts])


def test(lab: Lab, model: Path, options: list[str]) -> None:
    size = sum(path.stat().st_size for path in [model, *model.glob("*.safetensors")])
    lab.add_computer("bench")
    lab.run("bench", "model", "import", str(model), "--name", "big", "--data", lab.data("bench"),
            seconds=PATIENCE)
    alone = lab.run("bench", "prompt", QUESTION, "--model", "big", *SAMPLING.split(), "--alone",
                    "--data", lab.data("bench"), seconds=PATIENCE)
    check("one process responds", expected := letters(output(alone, "bored prompt --alone")))
    shutil.rmtree(lab.data("bench"))
    (share := lab.directory / "share").mkdir()
    package.build(lab.bored, share)
    shared = [share, model.parent, *swift_runtime(lab.bored)]
    hardware = Hardware(size // 4 * 3, link=CABLE)
    hosts = [Host(lab, name, "http://127.0.0.1:9", shared, hardware) for name in MACHINES]
    try:
        for host in hosts:
            run(host, f"sudo apt install --yes {share}/bored_*.deb")
        code = run(hosts[0], "bored invite").strip()
        for host in hosts[1:]:
            run(host, f"bored join {code}")
        run(hosts[0], shlex.join(["bored", "model", "import", str(model), "--name=big", *options]))
        check("the model fits", run(hosts[1], "bored model plan big"))
        check_clients(hosts, expected, is_spread=bool(options))
    except Exception:
        package.print_logs(hosts)
        raise


def main() -> None:
    if len(sys.argv) < 3 or sys.argv[3:] not in ([], ["--spread"]):
        sys.exit(__doc__)
    with isolated("tc", *package.TOOLS), Lab(Path(sys.argv[1])) as lab:
        test(lab, Path(sys.argv[2]).resolve(), sys.argv[3:])


if __name__ == "__main__":
    main()
