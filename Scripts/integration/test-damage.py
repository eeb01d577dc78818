#!/usr/bin/env python3
"""Harms each file of a member's data directory in turn, and looks at the result from outside.

usage: Scripts/integration/test-damage.py BORED [SEED [all]]

A file gets a bit flipped, is emptied, is deleted, or is rolled back to before the revocations. The
seed chooses one of these for each file, unless `all` is given. The node then starts while the other
members are off. No outsider may get in, and the owner's prompt must get the right response. This
runs for a home fleet, and for an operator's fleet that serves only its gateway. Needs root.
"""

import json
import random
import shutil
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
from lab import data_files, wide_model
from lab.commands import Result, output
from lab.core import Lab, command
from lab.errors import expect
from lab.isolation import isolated
from lab.nodes import PORT, QUIET
from lab.waiting import until

HARMS = ("flip", "empty", "delete", "roll back")
# The files whose harm `bored status` has to name.
GUARDED = ("joined", "members-", "revoked", "policy")
PROMPT = ("prompt", "Hi", "--raw", "--seed", "1", "--max-tokens", "4", "--json")
WORKER_COUNT = 3


def tokens(done: Result) -> list[int] | None:
    lines = [line for line in done.stdout.splitlines() if line.startswith('{"text"')]
    return json.loads(lines[0])["ids"] if done.returncode == 0 and lines else None


def copy(source: Path, target: Path) -> None:
    shutil.rmtree(target, ignore_errors=True)
    shutil.copytree(source, target, ignore=shutil.ignore_patterns("*.sock"))


class Fleet:
    """The directory of `desk` before and after the others were shut out, and those others."""

    def __init__(self, lab: Lab, name: str) -> None:
        self.lab, self.name = lab, name
        self.before, self.after = (lab.directory / f"{name}-{when}" for when in ("before", "after"))
        # Each has the options of a client that should be refused.
        self.outsiders: dict[str, list[str]] = {"stranger": []}
        self.expected: dict[str, list[int] | None] = {}

    def start(self, machine: str) -> None:
        models = ["--model", "diary"] if machine == "desk" else []
        self.lab.start_node(machine, "--layers", "2", "--name", machine, *QUIET, *models)

    def begin(self) -> None:
        for machine in ("desk", "guest", "office", "other"):
            shutil.rmtree(self.lab.data(machine), ignore_errors=True)
        command(self.lab, "desk", "model", "import", str(self.lab.directory / "diary.gguf"), "--name", "diary")
        for model in ("diary", "boredling"):
            words = [*PROMPT, "--model", model, "--alone", "--data", self.lab.data("desk")]
            self.expected[model] = tokens(self.lab.run("desk", *words))
        expect(all(self.expected.values()), "a prompt fails before any harm")

    def keep_outsider(self, machine: str) -> None:
        copy(Path(self.lab.data(machine)), self.lab.directory / f"{self.name}-{machine}")
        self.outsiders[machine] = []

    def save(self, target: Path) -> None:
        self.lab.nodes["desk"].stop()
        copy(Path(self.lab.data("desk")), target)

    def make_home(self) -> None:
        lab = self.lab
        self.begin()
        self.start("desk")
        code = command(lab, "desk", "invite")
        self.start("guest")
        command(lab, "guest", "join", code)
        lab.nodes["guest"].stop()
        self.keep_outsider("guest")
        self.outsiders["holder of a withdrawn code"] = ["--join", code]
        self.save(self.before)
        self.start("desk")
        command(lab, "desk", "revoke", "guest")
        self.save(self.after)

    def make_operators(self) -> None:
        lab, policy = self.lab, self.lab.directory / "policy.json"
        self.begin()

        def office(*words: str) -> str:
            return output(lab.run("guest", "fleet", *words, "--data", lab.data("office")))

        office("new", "cars")
        for machine in ("desk", "guest", "other"):
            code = office("invite", "--name", machine).splitlines()[0]
            output(lab.run("guest", "fleet", "join", code, "--data", lab.data(machine)))
        for machine in ("guest", "other"):
            self.keep_outsider(machine)
        peer = ["--peer", f"{lab.computers['desk'].address}:{PORT}"]
        self.start("desk")
        policy.write_text(json.dumps({"limits": {"threads": 1}}))
        office("apply", str(policy), *peer)
        until("desk has a policy", Path(lab.data("desk"), "policy").exists)
        self.save(self.before)
        self.start("desk")
        terms = {"currency": "EUR", "price": "1", "payout": "1", "gateways": ["desk", "guest"]}
        policy.write_text(json.dumps({"payment": terms | {"only_gateways": True}}))
        office("apply", str(policy), *peer)
        office("revoke", "guest", *peer)
        desk = Path(lab.data("desk"))
        until("desk has both", lambda: (desk / "revoked").exists()
              and (desk / "policy").read_bytes() != (self.before / "policy").read_bytes())
        self.save(self.after)

    def files(self) -> list[str]:
        paths = {path.relative_to(top) for top in (self.before, self.after)
                 for path in top.rglob("*") if path.is_file()}
        # The pieces of a model are all alike.
        pieces = sorted(path for path in paths if "pieces" in path.parts)
        return sorted(map(str, paths - set(pieces[4:])))


def harm(path: Path, earlier: Path, kind: str, numbers: random.Random) -> bool:
    """Returns whether that has changed the file."""
    old = path.read_bytes() if path.exists() else None
    new = earlier.read_bytes() if kind == "roll back" and earlier.exists() else None
    if kind == "flip" and old:
        place = numbers.randrange(len(old))
        new = old[:place] + bytes([old[place] ^ 1 << numbers.randrange(8)]) + old[place + 1:]
    elif kind in ("flip", "empty") and old is not None:
        new = b""
    if new is None:
        path.unlink(missing_ok=True)
    else:
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(new)
    return new != old


class Trial:
    """One computer that starts with a copy of a directory."""

    def __init__(self, fleet: Fleet, machine: str, source: Path) -> None:
        self.fleet, self.lab, self.machine = fleet, fleet.lab, machine
        self.data = Path(self.lab.data(machine))
        copy(source, self.data)

    def start(self) -> None:
        """A node may refuse to start."""
        node = self.lab.spawn_node(self.machine, "--model", "diary", *QUIET)
        until("the node starts or ends", lambda: node.process.poll() is not None or any(
            f" {event} " in node.log for event in ("ready", "searching", "warning")))

    def admitted(self, seconds: int) -> list[str]:
        def is_served(name: str) -> bool:
            data = self.lab.directory / f"{self.machine}-{name}"
            shutil.rmtree(data, ignore_errors=True)
            if (saved := self.lab.directory / f"{self.fleet.name}-{name}").exists():
                copy(saved, data)
            peer = f"{self.lab.computers[self.machine].address}:{PORT}"
            return bool(tokens(self.lab.run(
                "guest", *PROMPT, "--model", "diary", "--peer", peer, "--wait", str(seconds),
                "--data", str(data), *self.fleet.outsiders[name])))

        with ThreadPoolExecutor() as pool:
            names = list(self.fleet.outsiders)
            return [name for name, got in zip(names, pool.map(is_served, names), strict=True) if got]

    def check(self, name: str, what: str) -> None:
        def run(*words: str) -> Result:
            return self.lab.run(self.machine, *words, "--data", str(self.data))

        expect(not (who := self.admitted(seconds=1)), f"{what}: {who} got in")
        # Nothing can make up for the only copy of a model, but no response may be wrong.
        may_fail = name.startswith("models/")
        for model in ("diary", "boredling") if may_fail else ("diary",):
            done = run(*PROMPT, "--model", model, "--wait", "1" if may_fail else "30")
            is_right = tokens(done) == self.fleet.expected[model] or may_fail and done.returncode == 1
            expect(is_right, f"{what}: the owner's prompt to {model} gives {done}")
        if name.startswith(GUARDED):
            status = " ".join(run("status").stdout.split())
            expect(name in status.partition("access files: ")[2], f"{what}: {status}")


def try_all(fleet: Fleet, seed: int, tries_all: bool) -> None:
    lab, numbers = fleet.lab, random.Random(seed)
    office = Path(lab.data("office"))
    data_files.expect_listed(fleet.files() + [
        str(path.relative_to(office)) for path in office.rglob("*") if path.is_file()])
    # With the whole directory rolled back, a computer can't know better. So the outsiders do work.
    control = Trial(fleet, "worker0", fleet.before)
    control.start()
    del fleet.outsiders["stranger"]
    until("the outsiders get in", lambda: control.admitted(seconds=20) == list(fleet.outsiders))
    fleet.outsiders["stranger"] = []
    lab.nodes["worker0"].stop()
    plan = [(name, numbers.sample(HARMS, len(HARMS)), numbers.random()) for name in fleet.files()]

    def work(worker: int) -> int:
        count = 0
        for name, kinds, own_seed in plan[worker::WORKER_COUNT]:
            for kind in kinds:
                trial = Trial(fleet, f"worker{worker}", fleet.after)
                if not harm(trial.data / name, fleet.before / name, kind, random.Random(own_seed)):
                    continue
                trial.start()
                trial.check(name, f"seed {seed}, {fleet.name}, {kind} {name}")
                lab.nodes[trial.machine].kill()
                count += 1
                if not tries_all:
                    break
        return count

    with ThreadPoolExecutor() as pool:
        count = sum(pool.map(work, range(WORKER_COUNT)))
    print(f"ok  {fleet.name}: {count} harms to {len(plan)} files", flush=True)


def test(lab: Lab) -> None:
    for machine in ("desk", "guest", *(f"worker{index}" for index in range(WORKER_COUNT))):
        lab.add_computer(machine)
    wide_model.write(lab.directory / "diary.gguf", 2, 32)
    home, operators = Fleet(lab, "home"), Fleet(lab, "operator")
    home.make_home()
    operators.make_operators()
    for fleet in (home, operators):
        try_all(fleet, int(sys.argv[2]) if len(sys.argv) > 2 else 1, sys.argv[3:] == ["all"])


if __name__ == "__main__":
    if len(sys.argv) not in (2, 3, 4):
        sys.exit(__doc__)
    with isolated(in_memory=True), Lab(Path(sys.argv[1])) as lab:
        test(lab)
