#!/usr/bin/env python3
"""Runs the program on an emulated CPU without AVX2, and in a sandbox that forbids netlink.

usage: test-limited-computers.py BORED [all]    (root, x86-64, iproute2, qemu-user, libseccomp-dev)

With `all`, it compares every model of `make reference-models`, and needs webp and cjpeg.
"""

import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))

from lab import ROOT, wide_model
from lab.commands import attempt, output_of
from lab.core import Lab, command
from lab.emulation import SAMPLING, Command, compare, results
from lab.household import check, response
from lab.isolation import isolated
from lab.waiting import until


def check_westmere(lab: Lab) -> None:
    old: Command = ["qemu-x86_64", "-cpu", "Westmere", lab.bored]
    data = lab.directory / "old"
    case: Command = ["prompt", "Hi", "--raw", *SAMPLING, "--max-tokens", "3", "--logprobs", "3"]
    is_equal = results(old, case, data) == results([lab.bored], case, data)
    check("a Westmere gives the same logprobs", is_equal)
    status = attempt(*old, "status", "--data", data, "--no-local-discovery").stdout
    check("status says what it lacks", "Has no AVX2" in status)
    is_virtual = "hypervisor" in Path("/proc/cpuinfo").read_text()
    check("and names the setting in a virtual machine", ("Proxmox" in status) == is_virtual)
    if sys.argv[2:]:
        compare([lab.bored], [old], lab.directory)


def check_without_netlink(lab: Lab) -> None:
    sandbox = lab.directory / "without-netlink"
    output_of("cc", ROOT / "Scripts/lab/without-netlink.c", "-lseccomp", "-o", sandbox)
    check("the sandbox forbids netlink", attempt(sandbox, "ip", "address").returncode != 0)
    for machine in ("desk", "phone"):
        lab.add_computer(machine)
    lab.spawn_node("phone", program=[sandbox, lab.bored]).await_event("ready")
    lab.start_node("desk")
    invite: Command = [sandbox, lab.bored, "invite", "--data", lab.data("phone")]
    code = output_of(*lab.inside("phone", invite)).strip()
    joined = lab.run("desk", "join", code, "--data", lab.data("desk"))
    check("a node in it invites another", joined.returncode == 0)
    until("both have met", lambda: len(lab.reached("desk")) == 2)


def check_helpers(lab: Lab) -> None:
    """Adds a computer without AVX2 to the fleet of `check_without_netlink`."""
    wide_model.write(file := lab.directory / "wide.gguf", 2, 512)
    command(lab, "desk", "model", "import", str(file), "--name", "wide")
    lab.add_computer("attic")
    attic = lab.start_node("attic", "--kernel", "sse4", "--join", command(lab, "desk", "invite"))
    until("all have met", lambda: len(lab.reached("desk")) == 3)

    def helpers() -> set[str]:
        text = command(lab, "desk", "prompt", "Hi", "--model", "wide", "--max-tokens", "64", "--json")
        groups = response(text)["stats"]["groups"]
        return {helper["node"][:8] for group in groups for helper in group["helpers"]}

    check("a faster computer asks it for no matmuls", attic.id not in until("a helper", helpers))


def main() -> None:
    if len(sys.argv) < 2 or sys.argv[2:] not in ([], ["all"]):
        sys.exit(__doc__)
    with isolated("qemu-x86_64", "cc", in_memory=True), Lab(Path(sys.argv[1])) as lab:
        check_without_netlink(lab)
        check_westmere(lab)
        check_helpers(lab)


if __name__ == "__main__":
    main()
