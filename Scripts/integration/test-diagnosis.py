#!/usr/bin/env python3
"""Breaks a household in many ways, and checks that every display names the same cause and remedy.

usage: Scripts/integration/test-diagnosis.py BORED [STATE...]

The displays are `bored status`, `health` and `doctor`, the web UI in Chromium, and a request from
the terminal and through the API. All are on `laptop`. Needs root; the exit code is 77 without.
"""

import json
import os
import re
import signal
import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "Tests/Clients"))
from lab import wide_model
from lab.commands import JSON, Result, attempt, output_of
from lab.core import Lab, command
from lab.errors import Failure, expect
from lab.isolation import isolated
from lab.waiting import until

from chromium import Browser

SERVER = "http://127.0.0.1:7777"
# The model has four layers of 8 MiB. Beside the built-in model, this much memory holds two.
HALF = ("--memory", "22M")
NONE = ("--memory", "4M")
BANNER = "[...document.querySelectorAll('#faults p')].map(each => each.textContent)"


class Home:
    """Computers in a fleet, each with its model store on a small disk."""

    def __init__(self, lab: Lab, model: Path) -> None:
        self.lab, self.model = lab, model
        lab.environment |= {"BORED_THREADS": "1", "BORED_NO_PORT_MAPPING": "1"}

    def start(self, stored_on: str = "desk", **computers: tuple[str, ...]) -> None:
        """Starts the computers with their nodes' options, and imports the model `notes` on one."""
        computers = computers or {"desk": (), "laptop": ()}
        for name, options in computers.items():
            self.lab.add_computer(name)
            store = self.file(name, "models")
            output_of("mount", "-t", "tmpfs", "-o", "X-mount.mkdir,size=256m", "tmpfs", store)
            self.lab.cleanup.callback(attempt, "umount", "--lazy", store)
            self.boot(name, *options)
        for name in set(computers) - {"laptop"}:
            self.run(name, "join", self.run("laptop", "invite"), "--wait", "60")
        self.lab.spawn("laptop", "server", [self.lab.bored, "serve", "--data", self.lab.data("laptop")])
        if stored_on:
            self.run(stored_on, "model", "import", str(self.model), "--name", "notes")

        def is_known(fleet: JSON) -> bool:
            names = [model["name"] for model in fleet.get("models", [])]
            reporting = [each for each in fleet.get("computers", []) if "diskFreeBytes" in each]
            return len(reporting) == len(computers) and ("notes" in names or not stored_on)

        until("the server knows the fleet", lambda: is_known(self.call("/mesh").get("fleet", {})))
        until("the node knows the fleet", lambda: is_known(self.report("status")[1]["fleet"]))

    def start_split(self) -> None:
        """The model is stored on desk, and needs attic's memory too."""
        self.start(desk=HALF, attic=HALF, laptop=NONE)

    def boot(self, name: str, *options: str) -> None:
        self.lab.spawn_node(name, "--name", name, *options).await_event("listening", 60)

    def restart(self, name: str, change: Callable[[], object], *options: str) -> None:
        self.lab.nodes[name].stop()
        change()
        self.boot(name, *options)

    def file(self, name: str, path: str) -> Path:
        return Path(self.lab.data(name), path)

    def run(self, name: str, *words: str) -> str:
        return command(self.lab, name, *words)

    def attempt(self, *words: str) -> Result:
        return self.lab.run("laptop", *words, "--data", self.lab.data("laptop"))

    def report(self, verb: str) -> tuple[int, JSON]:
        done = self.attempt(verb, "--json")
        expect(done.stdout, f"{verb} printed nothing: {done.stderr}")
        return done.returncode, json.loads(done.stdout)

    def call(self, path: str, body: JSON | None = None) -> JSON:
        words = ["curl", "-s", "--noproxy", "*", SERVER + path]
        words += ["--json", json.dumps(body)] if body else []
        reply: JSON = json.loads(attempt(*self.lab.inside("laptop", words), seconds=150).stdout or "{}")
        return reply

    def prompt(self) -> Result:
        return self.attempt("prompt", "Hi", "--model", "notes", "--raw", "--max-tokens", "2")

    def load(self) -> None:
        done = self.prompt()
        expect(done.returncode == 0, f"the model does not run: {done.stderr}")

    def fill_disk(self, name: str) -> None:
        attempt("dd", "if=/dev/zero", f"of={self.file(name, 'models/filler')}", "bs=1M")

    def make_read_only(self, name: str) -> None:
        output_of("mount", "-o", "remount,ro", self.file(name, "models"))

    def layer(self, name: str) -> Path:
        return max(self.file(name, "models/pieces").iterdir(), key=lambda each: each.stat().st_size)


def overwrite(path: Path) -> None:
    with path.open("r+b") as file:
        file.write(b"damaged " * 512)


@dataclass(frozen=True)
class State:
    prepare: Callable[[Home], object]
    # What one of the faults says. Empty if the state is healthy.
    fault: str
    # Whether a request for the model succeeds, fails with the model's finding, or is not tried.
    request: str


STATES: list[State] = []


def state(fault: str = "", request: str = "runs") -> Callable[[Callable[[Home], object]], None]:
    return lambda prepare: STATES.append(State(prepare, fault, request))


# MARK: healthy states


@state(request="")
def a_new_computer(home: Home) -> None:
    home.lab.environment["BORED_CLOSED"] = "1"
    home.start(stored_on="", laptop=())


@state()
def a_model_that_is_not_loaded(home: Home) -> None:
    home.start()


@state()
def a_model_that_is_split(home: Home) -> None:
    home.start_split()
    home.load()


@state()
def a_computer_that_no_model_needs_is_off(home: Home) -> None:
    home.start(stored_on="laptop")
    home.lab.nodes["desk"].stop()


@state()
def this_computer_is_paused(home: Home) -> None:
    home.start(stored_on="laptop", desk=NONE, laptop=())
    home.run("laptop", "pause")


@state()
def this_node_is_stopped_but_its_layers_are_stored(home: Home) -> None:
    home.start(desk=HALF, laptop=HALF)
    home.load()
    home.lab.nodes["laptop"].stop()


@state()
def the_last_computer_of_a_fleet(home: Home) -> None:
    home.start(stored_on="laptop")
    home.lab.nodes["desk"].stop()
    home.run("laptop", "revoke", "desk")


# MARK: models that can't run


@state("notes: Can't run: stored on desk, which is offline. Turn on desk.", "fails")
def the_models_computer_is_shut_down(home: Home) -> None:
    home.start(desk=(), laptop=NONE)
    home.lab.nodes["desk"].stop()


@state("notes: Can't run: stored on desk, which is offline. Turn on desk.", "fails")
def the_models_computer_loses_power_after_serving(home: Home) -> None:
    home.start(desk=(), laptop=NONE)
    home.load()
    home.lab.nodes["desk"].kill()


@state("If it is on, check the network and both firewalls.", "fails")
def the_models_computer_has_a_closed_port(home: Home) -> None:
    home.start(desk=(), laptop=NONE)
    home.lab.nft("desk", "table inet wall { chain in { type filter hook input priority 0; udp dport 7777 drop; }; }")


@state("more memory. Add a computer with bored invite", "fails")
def too_little_memory(home: Home) -> None:
    home.start(desk=HALF, laptop=NONE)


@state("more memory. Turn on attic.", "fails")
def a_computer_whose_memory_is_needed_is_off(home: Home) -> None:
    home.start_split()
    home.load()
    home.lab.nodes["attic"].stop()


@state("Run bored resume on attic.", "fails")
def a_computer_whose_memory_is_needed_is_paused(home: Home) -> None:
    home.start_split()
    home.run("attic", "pause")


@state("this computer's node does not respond", "fails")
def this_node_is_stopped_while_its_memory_is_needed(home: Home) -> None:
    home.start(desk=HALF, laptop=HALF)
    home.lab.nodes["laptop"].stop()


@state("Run bored resume on laptop.", "fails")
def this_computer_is_paused_while_its_memory_is_needed(home: Home) -> None:
    home.start(desk=HALF, laptop=HALF)
    home.run("laptop", "pause")


@state("notes: Can't run: it needs attic, whose disk is full. Free up disk space on attic.", "fails")
def a_computer_that_must_store_layers_is_full(home: Home) -> None:
    home.start_split()
    home.fill_disk("attic")


@state("it needs attic, whose model store can't be written", "fails")
def a_computer_that_must_store_layers_is_read_only(home: Home) -> None:
    home.start_split()
    home.make_read_only("attic")


@state("notes: Can't run: its only copy is damaged. To repair it, import its file again.", "fails")
def a_piece_is_damaged(home: Home) -> None:
    home.start(stored_on="laptop", laptop=NONE, desk=NONE)
    overwrite(home.layer("laptop"))
    home.attempt("doctor")


@state("notes: Can't run: parts of it are on none of your computers.", "fails")
def a_piece_is_deleted(home: Home) -> None:
    home.start(desk=NONE, laptop=NONE)
    home.restart("desk", home.layer("desk").unlink)


@state("notes: Can't run: parts of it went with desk.", "fails")
def the_only_copy_is_revoked(home: Home) -> None:
    home.start(desk=HALF, laptop=HALF)
    home.load()
    home.lab.nodes["desk"].stop()
    home.run("laptop", "revoke", "desk")


@state("fleet: This computer was revoked", "fails")
def this_computer_is_revoked(home: Home) -> None:
    home.start(desk=HALF, laptop=HALF)
    home.load()
    home.run("desk", "revoke", "laptop")


# MARK: faults beside which the model runs


@state("model store: Its disk is full.")
def this_disk_is_full(home: Home) -> None:
    home.start(stored_on="laptop")
    home.fill_disk("laptop")


@state("model store: Can't be written.")
def this_store_is_read_only(home: Home) -> None:
    home.start(stored_on="laptop")
    home.make_read_only("laptop")


@state("desk: Its disk is full.")
def another_disk_is_full(home: Home) -> None:
    home.start()
    home.fill_disk("desk")


@state("key: Readable by other users.", request="")
def the_key_is_exposed(home: Home) -> None:
    home.start()
    home.file("laptop", "key").chmod(0o644)


@state("ledger: Damaged")
def the_ledger_is_damaged(home: Home) -> None:
    home.start()
    home.restart("laptop", lambda: home.file("laptop", "ledger.db").write_text("damaged " * 512))


@state("web UI: phone-key is missing or damaged")
def the_phones_key_is_damaged(home: Home) -> None:
    home.start()
    home.file("laptop", "phone-key").write_text("damaged")


@state("Batch API: batches/index.db is missing or damaged")
def the_batch_index_is_lost(home: Home) -> None:
    home.start()
    home.file("laptop", "batches").mkdir(exist_ok=True)
    home.file("laptop", "batches/file-0123").write_text("{}")


@state("has a damaged manifest", request="")
def a_manifest_is_damaged(home: Home) -> None:
    home.start(stored_on="laptop")
    digest = next(each["digest"] for each in home.report("status")[1]["fleet"]["models"] if each["name"] == "notes")
    # A running node would repair the file, perhaps before the displays are compared.
    home.lab.nodes["laptop"].stop()
    overwrite(home.file("laptop", f"models/manifests/{digest}"))


@state("served models: 1 not found")
def the_node_serves_a_model_that_nobody_has(home: Home) -> None:
    home.start()
    home.restart("laptop", lambda: None, "--model", "mistyped")


@state("clock: At least")
def the_clock_was_set_back(home: Home) -> None:
    home.start()
    home.file("laptop", "sequence").write_text(f"{int(time.time() + 86400 + 30) * 1000}")


@state("node: Running, but not responding.", request="")
def the_node_hangs(home: Home) -> None:
    home.start(stored_on="laptop", laptop=())
    os.kill(json.loads(home.file("laptop", "node.json").read_text())["pid"], signal.SIGSTOP)


# MARK: comparing the displays


def faults(findings: list[JSON]) -> list[str]:
    lines = [f"{each['subject']}: {each['sentence']} {each['remedy']}".strip() for each in findings if each["outcome"] == "fault"]
    return sorted(lines)


def with_names(line: str, fleet: JSON) -> str:
    """Puts back the names that `bored doctor` leaves out."""
    for number, computer in enumerate(fleet["computers"], 1):
        line = line.replace(f"computer {number}", computer["name"])
    for model in fleet["models"]:
        line = line.replace(f"model {model['digest'][:8]}", model["name"])
    # A computer that is out of the fleet is not listed.
    return re.sub(r"computer \d", "desk", line)


def disagreement(home: Home, expected: State, banner: Callable[[], list[str]]) -> str:
    """How the displays differ from each other or from what is expected; empty if they don't."""
    code, status = home.report("status")
    shown = faults(status["findings"])
    if not (any(expected.fault in line for line in shown) if expected.fault else not shown):
        return f"status shows {shown}"
    health, (doctor_code, doctor) = home.attempt("health"), home.report("doctor")
    expect(not re.search(r"\b(desk|laptop|attic|notes)\b", json.dumps(doctor)), f"doctor gives a name: {doctor}")
    others = {
        "health": sorted(line for line in health.stderr.splitlines() if not line.startswith(("bored: ", "("))),
        "doctor": sorted(with_names(line, status["fleet"]) for line in faults(doctor["findings"])),
        "the web UI": sorted(re.sub("[\u2068\u2069]", "", line).strip() for line in banner()),
    }
    for display, lines in others.items():
        if lines != shown:
            return f"status shows {shown}, and {display} {lines}"
    codes = (code, health.returncode, doctor_code)
    return "" if all(bool(each) == bool(shown) for each in codes) else f"the exit codes are {codes}"


def check_requests(home: Home, expected: State) -> None:
    body = {"model": "notes", "prompt": "Hi", "max_tokens": 2}
    findings = home.report("status")[1]["findings"]
    with ThreadPoolExecutor() as pool:
        called = pool.submit(home.call, "/v1/completions", body)
        done, reply = home.prompt(), called.result()
    if expected.request == "runs":
        expect(done.returncode == 0 and "choices" in reply, f"a request fails: {done.stderr} {reply}")
        return
    finding = next(each for each in findings if each["subject"] == "notes")
    error = f"notes can't run{finding['sentence'].partition(' run')[2]} {finding['remedy']}"
    expect(done.returncode == 1 and error in done.stderr, f"the terminal should say '{error}': {done}")
    expect(error == reply.get("error", {}).get("message"), f"the API should say '{error}': {reply}")
    lookup = home.call("/v1/models/notes")
    expect("id" in lookup or lookup["error"]["message"] == error, f"looking it up gives {lookup}")


def check(expected: State, bored: Path, model: Path) -> str:
    """Returns what is wrong; empty if nothing."""
    name = expected.prepare.__name__.replace("_", " ")
    try:
        with Lab(bored) as lab:
            home = Home(lab, model)
            expected.prepare(home)
            browser = Browser(lab.inside("laptop", []))
            lab.cleanup.callback(browser.close)
            tab = browser.tab()
            tab.go(SERVER)
            refresh = f"import('/page/mesh.js').then(mesh => mesh.refresh()).then(() => {BANNER})"
            # A computer that has gone silent is noticed only after some seconds.
            end = time.monotonic() + 90
            while difference := disagreement(home, expected, lambda: tab.value(refresh)):
                expect(time.monotonic() < end, difference)
                time.sleep(1)
            if expected.request:
                check_requests(home, expected)
    except Failure as failure:
        print(f"BAD {name}: {failure}", flush=True)
        return name
    print(f"ok  {name}", flush=True)
    return ""


def main() -> None:
    chosen = [each for each in STATES if each.prepare.__name__ in sys.argv[2:] or not sys.argv[2:]]
    if len(sys.argv) < 2 or len(chosen) < len(sys.argv[2:]):
        sys.exit(__doc__)
    with isolated("chromium", "curl", "nft", skip_code=77) as directory, ThreadPoolExecutor(3) as pool:
        wide_model.write(model := directory / "notes.gguf", 4, 256)
        failed = [name for name in pool.map(lambda each: check(each, Path(sys.argv[1]), model), chosen) if name]
        expect(not failed, f"the displays disagree: {', '.join(failed)}")


if __name__ == "__main__":
    main()
