#!/usr/bin/env python3
"""Follows the README on three computers with the Debian package, beside a stranger's node.

    test-household.py BORED

The computers run systemd in namespaces, and none lends enough memory for SmolLM2-360M. An ordinary
account pools them, gets three models, chats, embeds and trains, switches models in the web UI,
reboots a computer, and deletes a model everywhere. Then come the home guide's repairs. No step uses
--service, edits a file, restarts a service or logs in again. Needs root, 8 GB of memory, and on the
first run 1.1 GB from Hugging Face.
"""

import json
import os
import re
import shutil
import subprocess
import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
from lab import hub_mirror, package
from lab.commands import JSON, last_json
from lab.core import Lab
from lab.errors import Unavailable, expect
from lab.hub_mirror import EMBEDDER, LARGE, SMALL
from lab.isolation import isolated
from lab.namespaces import entered
from lab.package import QUESTION, SAMPLING, TOKEN_COUNT, TOOLS, curl, print_logs
from lab.switch import ROUTER
from lab.systemd import Host, swift_runtime
from lab.waiting import until

LAYER_COUNT = 32


def prompt(model: str) -> str:
    return f"bored prompt '{QUESTION}' --model {model} {SAMPLING}"


def nodes(computer: Host) -> list[JSON]:
    """The nodes in `bored health`, which also lists them while a model is incomplete."""
    done = computer.attempt("bored health --json")
    return list(last_json(done.stdout)["nodes"]) if done.returncode in (0, 1) else []


def states(computer: Host) -> dict[str, str]:
    """The state of each model in `bored list`, except the built-in one."""
    models = map(json.loads, computer.run("bored list --json").splitlines())
    return {model["name"]: model["state"] for model in models if not model["isBuiltIn"]}


def invite_in_a_terminal(computer: Host, options: str = "") -> str:
    shown = computer.run(f"script --quiet --return --command 'bored invite {options}' /dev/null")
    expect("expires in 24 hours" in shown, f"the code does not expire: {shown}")
    return str(re.findall(r"bored\w{60,}", shown)[0])


def await_members(computers: list[Host], names: list[str]) -> None:
    def members(computer: Host) -> list[str]:
        rows = last_json(computer.run("bored fleet list --json"))["members"]
        return [row["name"] for row in rows if row["kind"] == "computer" and not row["revoked"]]

    until(f"all list {names}", lambda: all(members(computer) == names for computer in computers))


class Household:
    """The steps of the test. `desktop` creates the fleet and downloads the large model."""

    def __init__(self, lab: Lab, mirror: hub_mirror.Server, bored: Path) -> None:
        self.mirror = mirror
        self.share = lab.directory / "share"
        self.share.mkdir()
        shutil.copy(bored, self.share / "bored")
        shared = [self.share, *swift_runtime(bored)]
        self.desktop, self.laptop, self.server, self.stranger = (
            Host(lab, name, mirror.url, shared)
            for name in ("desktop", "laptop", "server", "stranger")
        )
        self.names = {computer.name for computer in self.home}
        self.expected: dict[str, str] = {}
        self.phone_key = ""

    @property
    def home(self) -> list[Host]:
        return [self.desktop, self.laptop, self.server]

    def steps(self) -> list[Callable[[], None]]:
        return [
            self.install, self.meet_the_stranger, self.form_a_fleet, self.plan, self.fetch,
            self.chat, self.ask_the_api, self.switch_in_the_browser, self.switch_back,
            self.visit, self.embed, self.train, self.pause_one, self.share_with_a_phone,
            self.move_the_store, self.reboot_one, self.change_settings, self.delete_everywhere,
            self.check_the_stranger, self.withdraw_a_code, self.replace_the_laptop,
            self.lose_the_first,
        ]  # fmt: skip

    def install(self) -> None:
        # The computers see this machine's memory, so each is given the limit of a small one.
        commands = f"""set -e
            sudo apt install --yes {self.share}/bored_*.deb
            sudo bored service set --memory 330M"""
        with ThreadPoolExecutor() as pool:
            stranger = pool.submit(self.prepare_the_stranger)
            package.build(self.share / "bored", self.share)
            list(pool.map(lambda computer: computer.run(commands), self.home))
            stranger.result()

    def prepare_the_stranger(self) -> None:
        """The stranger has both models whole, so it also computes the expected responses."""
        self.stranger.run(f"sudo ln -s {self.share}/bored /usr/local/bin")
        for name, source in (("large", LARGE), ("small", SMALL)):
            self.stranger.run(f"bored model get {source} --name {name}")
            self.expected[name] = self.stranger.run(prompt(name) + " --alone").strip()
        texts = set(self.expected.values()) - {""}
        expect(len(texts) == 2, f"the responses do not tell the models apart: {self.expected}")
        self.stranger.start("bored node --model large --model small --run always", "node.log")

    def meet_the_stranger(self) -> None:
        """Until they form a fleet, each computer is by itself."""
        ready = "grep -q 'ready .*large' node.log && grep -q 'ready .*small' node.log"
        until("the stranger serves", lambda: self.stranger.attempt(ready).returncode == 0)
        for computer in (self.laptop, self.stranger):
            expect(len(nodes(computer)) == 1, f"{computer.name} has met another computer")

    def form_a_fleet(self) -> None:
        code = self.desktop.run("bored invite").strip()
        for computer in (self.laptop, self.server):
            computer.run(f"bored join {code}")
        until("the fleet has three nodes", lambda: len(nodes(self.desktop)) == 3)

    def plan(self) -> None:
        alone = self.desktop.attempt(f"bored model plan {LARGE} --alone --memory 330M")
        expect(alone.returncode == 1, f"the model fits one computer: {alone}")
        plan = self.desktop.run(f"bored model plan {LARGE}")
        expect(sum(name in plan for name in self.names) >= 2, f"the plan has no names: {plan}")
        fetched = self.mirror.bytes_requested_by(self.desktop.address)
        expect(fetched < 30e6, f"planning downloaded {fetched} bytes")

    def fetch(self) -> None:
        self.desktop.run(f"umask 077; bored pull {LARGE} --name large")
        until("the laptop lists it", lambda: states(self.laptop) == {"large": "not loaded"})

    def chat(self) -> None:
        self.compare("large", self.laptop.run(f"echo '{QUESTION}' | bored run large {SAMPLING}"))
        self.check_the_split()
        self.compare("large", self.server.run(f"timeout 60 {prompt(LARGE)}"))
        self.compare("large", self.server.run(f"echo '{QUESTION}' | bored run {LARGE} {SAMPLING}"))
        for computer in (self.laptop, self.server):
            fetched = self.mirror.bytes_requested_by(computer.address)
            expect(fetched < 30e6, f"{computer.name} downloaded {fetched} bytes from the hub")

    def check_the_split(self) -> None:
        health = last_json(self.laptop.attempt("bored health --json").stdout)
        digests = [model["digest"] for model in health["models"] if model["name"] == "large"]
        held = [
            set(range(*holding["layers"]))
            for node in health["nodes"]
            for holding in node["holdings"]
            if holding["model"] in digests
        ]
        expect(len(set().union(*held)) == LAYER_COUNT, f"layers are missing: {health}")
        expect(max(map(len, held)) < LAYER_COUNT, f"one node holds the whole model: {health}")
        self.check_names([node.get("name") for node in health["nodes"]], 3, "bored health")

    def check_names(self, names: list[str], least: int, source: str) -> None:
        is_right = len(set(names)) >= least and set(names) <= self.names | {"this computer"}
        expect(is_right, f"{source} names {names}, not {least} or more computers of the fleet")

    def ask_the_api(self) -> None:
        request = {
            "model": LARGE, "messages": [{"role": "user", "content": QUESTION}],
            "temperature": 0, "max_tokens": TOKEN_COUNT, "stream": True,
        }  # fmt: skip
        output = self.server.run(curl("/v1/chat/completions", request))
        chunks = [json.loads(line) for line in re.findall(r"^data: (\{.*)", output, re.MULTILINE)]
        expect(chunks and not any("error" in chunk for chunk in chunks), output)
        deltas = [choice["delta"] for chunk in chunks for choice in chunk["choices"]]
        self.compare("large", "".join(delta.get("content") or "" for delta in deltas))
        names = [name for chunk in chunks for name in chunk.get("computed_by", [])]
        self.check_names(names, 2, "computed_by")

    def switch_in_the_browser(self) -> None:
        self.use_the_page(self.laptop, SMALL, "small")

    def use_the_page(self, computer: Host, source: str, model: str) -> None:
        page = package.use_web_ui(computer, source, model)
        self.compare(model, page["text"])
        self.check_names(page["computers"], 1, "the page's response")
        self.check_names(page["map"], 2, "the page's map")

    def switch_back(self) -> None:
        self.use_the_page(self.server, "", "large")

    def visit(self) -> None:
        """Another user of the laptop can prompt and look, and can change nothing."""
        self.compare("large", self.laptop.run("sudo -u visitor " + prompt("large")))
        status = self.laptop.run("sudo -u visitor bored status")
        expect("3 of 3 computers" in status, status)
        for command in ("rm small", "model remove small", "stop large", "pause", "leave",
                        "invite", "page --share"):  # fmt: skip
            done = self.laptop.attempt(f"sudo -u visitor bored {command}")
            expect(done.returncode == 1, f"a visitor could run {command}: {done}")

    def embed(self) -> None:
        self.server.run(f"bored pull {EMBEDDER} --name minilm")
        # Pulling again restores a lost piece. Only this model has pieces of 3 to 4 MiB.
        piece = self.server.run("find /var/lib/bored/models -size 4M ! -name '*.*'").split()[0]
        self.server.run(f"rm -f {piece} && bored pull {EMBEDDER} --name minilm && test -s {piece}")
        until("the desktop lists it", lambda: states(self.desktop).get("minilm") == "ready")
        typed = last_json(self.desktop.run("bored embed minilm --text Hi --json"))["embedding"]
        reply = self.laptop.run(curl("/v1/embeddings", {"model": "minilm", "input": "Hi"}))
        expect(len(typed) == 384 and last_json(reply)["data"][0]["embedding"] == typed, reply)

    def train(self) -> None:
        turns = [{"role": "user", "content": "Hi"}, {"role": "assistant", "content": "Ahoy"}]
        self.desktop.run(f"""set -e
            echo '{json.dumps({"messages": turns})}' > chats.jsonl
            bored train small --examples chats.jsonl --steps 1 --output adapter
            bored model import small --adapter adapter --name tuned
            test ! -e .bored/models""")
        until("the server lists it", lambda: "tuned" in states(self.server))
        expect(self.server.run(prompt("tuned")).strip(), "the tuned model gave no response")

    def phone_gets(self, key: str) -> str:
        """The HTTP status with which the laptop answers another device; 000 if it doesn't."""
        return self.stranger.attempt(
            f"curl --silent --output /dev/null --write-out '%{{http_code}}' --oauth2-bearer {key} "
            f"http://{self.laptop.address}:7777/v1/models"
        ).stdout

    def share_with_a_phone(self) -> None:
        screen = self.laptop.run("TERM=xterm script -qec 'bored page --share' /dev/null")
        page, self.phone_key = scan(screen).split("#key=")
        expect(page == f"http://{self.laptop.address}:7777/", page)
        statuses = self.phone_gets(self.phone_key), self.phone_gets("wrong")
        expect(statuses == ("200", "401"), f"the phone gets {statuses}")
        self.laptop.run("curl --silent --fail http://127.0.0.1:7777/v1/models")

    def move_the_store(self) -> None:
        # The services' sandbox hides /home, unless the move makes an exception.
        self.laptop.run("cd /home && sudo mkdir 'big disk' && sudo bored model move 'big disk'")
        left = int(self.laptop.run("sudo du -sm /var/lib/bored").split()[0])
        expect(left < 10, f"{left} MiB are still on the old disk")
        self.compare("small", self.laptop.run(prompt("small")))

    def reboot_one(self) -> None:
        """A pin, the moved store and the phone's key last, and a missed deletion is caught up."""
        self.desktop.run("bored model load large")
        self.laptop.shut_down()
        until(
            "the status says that the laptop is off",
            lambda: re.search(r"laptop +offline", self.server.attempt("bored status").stdout),
        )
        deletion = last_json(self.server.run("bored rm small --json"))
        expect(deletion["pendingOn"] == ["laptop"], f"{deletion}")
        self.laptop.boot_again()
        until("the phone is served again", lambda: self.phone_gets(self.phone_key) == "200")
        until("the laptop is back", lambda: len(nodes(self.laptop)) == 3)
        until("the laptop has deleted its copy", lambda: "small" not in states(self.laptop))
        until("the pinned model is loaded", lambda: states(self.laptop).get("large") == "pinned")
        self.laptop.run("bored page --unshare")
        expect(self.phone_gets(self.phone_key) == "000", "the web UI is still shared")

    def delete_everywhere(self) -> None:
        self.laptop.run("bored rm large tuned minilm")
        for computer in self.home:
            expect(not states(computer), f"{computer.name} lists {states(computer)}")
            used = computer.run("du -smc /var/lib/bored/models/ .bored").split()[-2]
            expect(int(used) < 10, f"{computer.name} still stores {used} MiB")
        until("the status is good", lambda: self.server.attempt("bored status").returncode == 0)

    def withdraw_a_code(self) -> None:
        code = invite_in_a_terminal(self.server)
        visit = f"bored health --data visit --wait 2 --join {code}"
        until("the code admits", lambda: "laptop" in self.stranger.attempt(visit).stdout)
        self.laptop.run(f"bored revoke {code} invite-1")
        expect(self.stranger.attempt(visit).returncode == 2, "the code still admits")
        await_members(self.home, ["desktop", "laptop", "server"])

    def replace_the_laptop(self) -> None:
        self.laptop.run(f"""set -e; sudo apt purge --yes bored; sudo rm -rf /var/lib/bored ~/.bored
            sudo apt install --yes {self.share}/bored_*.deb""")
        self.laptop.run(f"bored join {invite_in_a_terminal(self.server, '--replace laptop')}")
        await_members(self.home, ["desktop", "laptop", "server"])

    def lose_the_first(self) -> None:
        """It is removed with the web UI's button, and comes back in a thief's hands."""
        lost = last_json(self.desktop.run("bored key --json"))["id"]
        self.desktop.run("sudo ip link set eth0 down")
        token = self.server.run("bored page --no-browser").split("=")[-1].strip()
        self.server.run(curl("/mesh/revoke", {"id": lost}) + f" -H 'X-Owner-Token: {token}'")
        await_members([self.laptop, self.server], ["laptop", "server"])
        # Away from the network, it has not heard of its removal.
        code = self.desktop.run("bored invite").strip()
        self.desktop.attempt("bored revoke server")
        expect("revoked" in self.desktop.run("bored fleet list"), "the thief revoked nobody")
        self.desktop.shut_down()
        self.desktop.boot_again()
        until("it is told", lambda: "was revoked" in self.desktop.attempt("bored status").stdout)
        seen = self.stranger.attempt(
            f"bored health --data thief --json --peer {self.server.address}:7777 --join {code}")
        expect(seen.returncode == 2, f"the thief reaches a node of the fleet: {seen}")
        self.desktop.run(f"bored join {invite_in_a_terminal(self.laptop)}")
        await_members(self.home, ["desktop", "laptop", "server"])

    def pause_one(self) -> None:
        def paused() -> list[str]:
            return [node["id"] for node in nodes(self.laptop) if node["presence"] == "paused"]

        self.server.run("bored pause")
        ids = until("the laptop sees the pause", paused)
        done = self.laptop.attempt(prompt("large") + " --json")
        if done.returncode == 0:
            answer = last_json(done.stdout)
            self.compare("large", answer["text"])
            expect(all(s["node"] not in ids for s in answer["chain"]), "the paused node computed")
        else:
            is_named = re.search(r"\bserver\b", done.stdout + done.stderr)
            expect(done.returncode == 1 and is_named, f"the error names no computer: {done}")
        self.server.run("bored resume")
        until("the laptop sees the server resume", lambda: not paused())

    def change_settings(self) -> None:
        stopped = self.desktop.attempt("sudo systemctl stop bored-serve; bored status")
        expect(stopped.returncode == 1 and "bored-serve is stopped" in stopped.stdout, f"{stopped}")
        paused = self.desktop.attempt("sudo systemctl stop bored-node; bored pause")
        expect(paused.returncode == 1, f"a pause that the service won't see: {paused}")
        self.desktop.run("sudo systemctl start bored-node bored-serve")
        self.desktop.run("sudo bored service set --memory 360M --threads 1")
        shown = last_json(self.desktop.run("bored service show --json"))
        expect(shown == {"memory": "360M", "threads": "1"}, f"set are {shown}")
        self.compare("large", self.laptop.run(prompt("large")))
        # Restarts must not make the desktop's sequence numbers look like a fast clock.
        saved = self.desktop.run("sudo cat /var/lib/bored/sequence").split()[0]
        ahead = int(saved) / 1e3 - time.time()
        expect(ahead < 180, f"the desktop's sequence numbers are {ahead:.0f} s ahead")
        until(
            "the desktop lends 360 MiB",
            lambda: any(node["memoryMebibytes"] == 360 for node in nodes(self.laptop)),
        )

    def check_the_stranger(self) -> None:
        def signs() -> tuple[bool, bool]:
            counters = last_json(self.stranger.run("bored counters --json"))["pipelines"]
            return (
                counters["stagesOpened"] + counters["stagesRefused"] > 0,
                bool(re.search(r"^\S+ stage ", self.stranger.run("cat node.log"), re.MULTILINE)),
            )

        expect(not any(signs()), "the stranger was asked to compute a prompt")
        # A prompt that is meant for the stranger proves that both signs work.
        self.stranger.run(prompt("small") + " --data guest --peer 127.0.0.1:7777")
        until("the stranger reports a stage of its own guest", lambda: all(signs()))

    def compare(self, model: str, text: str) -> None:
        expected = self.expected[model]
        expect(text.strip() == expected, f"{model} responded {text!r}, but alone {expected!r}")


def scan(screen: str) -> str:
    """Reads the QR code that a terminal shows."""
    rows = [
        bytes(0 if block in dark else 255 for block in line for _ in range(4)) * 4
        for line in re.findall("231m([ █▀▄]+)", screen)
        for dark in ("█▀", "█▄")
    ]
    expect(rows, f"there is no QR code in {screen}")
    image = b"P5 %d %d 255\n" % (len(rows[0]) // 4, len(rows) * 4) + b"".join(rows)
    command = ["zbarimg", "--quiet", "--raw", "--nodbus", "-"]
    return subprocess.check_output(command, input=image, timeout=60).decode().strip()


def run_steps(lab: Lab) -> None:
    start = time.monotonic()
    with entered(lab.switch.namespace), hub_mirror.serving(ROUTER) as mirror:
        household = Household(lab, mirror, lab.bored)
        for step in household.steps():
            name = step.__name__.replace("_", " ")
            try:
                step()
            except Exception:
                print_logs([*household.home, household.stranger])
                print(f"In the step '{name}':")
                raise
            print(f"{time.monotonic() - start:5.1f} s  {name}")


def download() -> None:
    try:
        hub_mirror.download()
    except OSError as error:
        raise Unavailable(f"three models from Hugging Face: {error}") from error


def main(arguments: list[str]) -> int:
    if len(arguments) != 1 or not os.path.isfile(arguments[0]):
        print(__doc__, file=sys.stderr)
        return 64
    isolation = isolated(*TOOLS, "zbarimg", prepare=download, in_memory=True)
    with isolation, Lab(Path(arguments[0])) as lab:
        run_steps(lab)
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
