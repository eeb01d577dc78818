#!/usr/bin/env python3
"""Pairs computers on one LAN with short codes, and checks each way in which that can fail.

usage: Scripts/integration/test-pairing.py BORED

Needs what network-setups.py needs, and script(1); the exit code is 77 without.
"""

import json
import re
import shlex
import sys
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
from lab.commands import attempt, output
from lab.core import Lab, command
from lab.errors import expect
from lab.isolation import isolated
from lab.nodes import PORT
from lab.waiting import wait_for

DESK, LAPTOP, NEIGHBOR, SPARE, FAR = "home", "home2", "home3", "home4", "far"
DESK_ADDRESS = f"192.168.1.2:{PORT}"
SHORT = r"\d{4}-\d{4}-\d{4}"
# A busy machine may need several searches.
PATIENT = ("--wait", "60")
# Answers every request as an inviter whose offer was used.
RIVAL = """
import socket
s = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
s.bind(("127.0.0.1", 7000))
print("bound", flush=True)
while True:
    request, source = s.recvfrom(1200)
    s.sendto(bytes([12, 1, 0, 0]) + request[4:20] + bytes(8) + bytes([3]), source)
"""


def invite(lab: Lab, machine: str = DESK) -> str:
    code = command(lab, machine, "invite", "--short")
    expect(re.fullmatch(SHORT, code) is not None, f"a pipe gets more than the code: {code}")
    return code


def mistyped(code: str, offset: int = 1) -> str:
    return code[:-1] + str((int(code[-1]) + offset) % 10)


def refused(lab: Lab, machine: str, reason: str, *words: str, exit_code: int = 1) -> None:
    done = lab.run(machine, *words, "--data", lab.data(machine))
    is_clear = reason in done.stderr and len(done.stderr.splitlines()) == 1 and not done.stdout
    expect(done.returncode == exit_code and is_clear, f"{words} should fail with '{reason}': {done}")


def counters(lab: Lab, machine: str) -> dict[str, int]:
    counts: dict[str, int] = json.loads(command(lab, machine, "counters", "--all", "--json"))["pairing"]
    return counts


def open_codes(lab: Lab) -> list[str]:
    rows = json.loads(command(lab, DESK, "fleet", "list", "--json"))["members"]
    return [row["name"] for row in rows if row["state"] == "open"]


def pairs_from_a_terminal_beside_another_inviter(lab: Lab) -> None:
    words = shlex.join([str(lab.bored), "invite", "--data", lab.data(DESK)])
    script = ["env", "TERM=xterm", "script", "--quiet", "--return", "--command", words, "/dev/null"]
    shown = output(attempt(*lab.inside(DESK, script)))
    code, long_code = re.findall(r"^bored join (\S+)", shown, re.MULTILINE)
    expect(re.fullmatch(SHORT, code) is not None and len(long_code) > 300, shown)
    while invite(lab, NEIGHBOR)[:4] == code[:4]:
        command(lab, NEIGHBOR, "leave")
    refused(lab, DESK, "made here", "join", code)
    refused(lab, LAPTOP, "12 digits", "join", code[:-1], exit_code=64)
    refused(lab, LAPTOP, "is wrong", "join", mistyped(code), *PATIENT)
    joined = command(lab, LAPTOP, "join", *code.split("-"), *PATIENT)
    expect("with desk" in joined, joined)
    refused(lab, SPARE, "already used", "join", code, *PATIENT)
    theirs = counters(lab, NEIGHBOR)
    expect(theirs["granted"] == theirs["wrongGuesses"] == 0, f"the neighbor was tried: {theirs}")


def three_wrong_tries_end_a_code(lab: Lab) -> None:
    code = invite(lab)
    for offset, reason in enumerate(["is wrong", "is wrong", "after 3 wrong tries"], 1):
        refused(lab, SPARE, reason, "join", mistyped(code, offset), "--peer", DESK_ADDRESS, *PATIENT)
    refused(lab, SPARE, "after 3 wrong tries", "join", code, "--peer", DESK_ADDRESS, *PATIENT)
    # The terminal's long code stays.
    wait_for("the invitation closes", lambda: open_codes(lab) == ["invite-1"])


def revoking_ends_a_code(lab: Lab) -> None:
    # Any member can revoke by name, and the inviter also by the digits.
    offer = json.loads(command(lab, DESK, "invite", "--short", "--json"))
    expect(set(offer) == {"shortCode", "expires", "name", "swarm"}, str(offer))
    expect(0 < offer["expires"] - time.time() <= 600, str(offer))
    command(lab, LAPTOP, "revoke", offer["name"])
    code = invite(lab)
    command(lab, DESK, "revoke", code)
    for each in (offer["shortCode"], code):
        refused(lab, SPARE, "was revoked", "join", each, "--peer", DESK_ADDRESS, *PATIENT)


def a_refusal_does_not_use_up_a_code(lab: Lab) -> None:
    code = invite(lab, NEIGHBOR)
    refused(lab, LAPTOP, "in another fleet", "join", code, *PATIENT)
    fixed = lab.start_node(SPARE, "--swarm", "fixed")
    refused(lab, SPARE, "--swarm", "join", code)
    refused(lab, SPARE, "without --short", "invite", "--short")
    fixed.stop()
    refused(lab, SPARE, "only bored join takes", "fleet", "join", code, exit_code=64)
    lab.spawn(SPARE, "rival", [sys.executable, "-c", RIVAL])
    wait_for("the rival", lambda: "bound" in lab.log("rival"))
    both = ["--peer", "127.0.0.1:7000", "--peer", f"192.168.1.4:{PORT}"]
    refused(lab, SPARE, "More than one computer", "join", code, *both)
    # The web UI runs it like this. No node runs here.
    words = lab.inside(SPARE, [lab.bored, "join", "-", "--json", *PATIENT, "--data", lab.data(SPARE)])
    swarm = json.loads(output(attempt(*words, text=f"bored join {code}\n")))["swarm"]
    expect(swarm == json.loads(command(lab, NEIGHBOR, "invite", "--json"))["swarm"], swarm)


def a_member_can_join_its_fleet_again(lab: Lab) -> None:
    expect("with desk" in command(lab, LAPTOP, "join", invite(lab), *PATIENT), "it is alone")


def the_internet_gets_no_response(lab: Lab) -> None:
    lab.nft("home-router", f"add rule inet router open iifname wan udp dport {PORT} dnat ip to 192.168.1.2")
    code, before = invite(lab), counters(lab, DESK)["dropped"]
    refused(lab, FAR, "long code", "join", code, "--wait", "0")
    refused(lab, FAR, "offers this code", "join", code, "--peer", lab.endpoint(DESK), "--wait", "0")
    expect(counters(lab, DESK)["dropped"] > before, "the requests did not arrive")


def main() -> None:
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    with isolated("script", skip_code=77), Lab(Path(sys.argv[1])) as lab:
        lab.build("home=cone:4", "far=open")
        lab.environment["BORED_THREADS"] = "1"
        for machine, name in ((DESK, "desk"), (LAPTOP, "laptop"), (NEIGHBOR, "neighbor")):
            lab.start_node(machine, "--name", name, "--no-port-mapping")
        for check in (
            pairs_from_a_terminal_beside_another_inviter, three_wrong_tries_end_a_code,
            revoking_ends_a_code, a_refusal_does_not_use_up_a_code,
            a_member_can_join_its_fleet_again, the_internet_gets_no_response,
        ):  # fmt: skip
            check(lab)
            print("ok ", check.__name__.replace("_", " "), flush=True)


if __name__ == "__main__":
    main()
