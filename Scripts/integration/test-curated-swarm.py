#!/usr/bin/env python3
"""Runs a curated swarm in network namespaces, from `bored curate` to `bored leave`.

usage: Scripts/integration/test-curated-swarm.py BORED [full]

Volunteers join by the code alone, through a DHT of libtorrent's nodes with a hundred false
announcements. With `full`, twenty of them serve SmolLM2-360M, and two return wrong results.
Otherwise three serve the 135M model. Needs what network-setups.py needs; the exit code is 77 without.
"""

import json
import re
import shutil
import signal
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
from lab import PACKAGE, ROOT, hub_mirror
from lab.core import Lab, command
from lab.errors import Failure, expect
from lab.hub import start_hub
from lab.isolation import isolated
from lab.mainline import add_addresses, start_mainline
from lab.waiting import wait_for

QUESTION = ("prompt", "Name a color.", "--seed", "7", "--max-tokens", "12", "--json")
START = time.monotonic()


def check(what: str, holds: object) -> None:
    expect(holds, f"not true: {what}")
    print(f"{time.monotonic() - START:4.0f} s  {what}", flush=True)


class Swarm:
    """`curator` is a public server. `home` is in a fleet with `home2`, which does not join."""

    def __init__(self, lab: Lab, count: int) -> None:
        self.lab = lab
        self.machines = ["curator", "home", *(f"v{number}" for number in range(2, count))]
        kinds = ["cone", "symmetric", "open", "cone"]
        others = [f"{name}={kinds[n % 4]}" for n, name in enumerate(self.machines[2:])]
        self.options = start_mainline(lab, "hub=open", "curator=open", "home=cone:2", *others)
        start_hub(lab, "hub")
        self.options += ["--layers", "16", "--no-port-mapping"]

    def start(self, machine: str, *options: str) -> None:
        self.lab.start_node(machine, *self.options, *options)

    def folder(self, machine: str) -> Path:
        return Path(self.lab.data(machine), "curated-node")

    def node(self, machine: str) -> Any:
        return json.loads((self.folder(machine) / "node.json").read_text())

    def await_status(self, machine: str, text: str) -> None:
        path = Path(self.lab.data(machine), "node.json")
        wait_for(f"'{text}' on {machine}", lambda: text in path.read_text(), 600)

    def health(self) -> Any:
        data = ("--data", self.lab.data("curator"))
        done = self.lab.run("curator", "health", "--join", "curated", "--json", *data)
        return json.loads(done.stdout or "{}")

    def await_coverage(self) -> None:
        wait_for("all layers", lambda: (found := self.health()).get("models") and found["complete"], 600)

    def ask(self, machine: str, *options: str) -> Any:
        output = command(self.lab, machine, *QUESTION, *options)
        return next(json.loads(line) for line in output.splitlines() if line.startswith('{"text"'))

    def announce_falsely(self, swarm: str) -> None:
        hosts = [f"198.19.{224 + number % 16}.{10 + number}" for number in range(100)]
        add_addresses(self.lab, hosts)
        words = [swarm.partition(":")[2], *hosts]
        listed = self.lab.shell("dht", f"{PACKAGE}/false_announcements.py {' '.join(words)}")
        check("the DHT lists a hundred false nodes beside the curator's", int(listed) > 100)

    def spoil(self, machine: str) -> None:
        """Changes the weights that a running node has mapped, so that it signs wrong results."""
        for path in (self.folder(machine) / "models/pieces").iterdir():
            if not path.suffix and path.stat().st_size < 50e6:
                with path.open("r+b") as file:
                    file.seek(path.stat().st_size // 8192 * 4096)
                    file.write(bytes(1 << 20))


def found(swarm: Swarm, repository: str) -> str:
    """Starts the swarm, has everyone join, and returns the model's name."""
    lab = swarm.lab
    for machine in [*swarm.machines[:-1], "home2"]:
        swarm.start(machine)
    command(lab, "home2", "join", command(lab, "home", "invite"))
    made = json.loads(command(lab, "curator", "curate", repository, "--yes", "--json"))
    code, name = made["invitation"], str(made["models"][0]["name"])
    swarm.await_status("curator", "Serving")
    swarm.announce_falsely(made["swarm"])
    refused = lab.run("home", "join", code, "--data", lab.data("home"))
    check("nobody joins without consent", refused.returncode == 1 and "strangers can read" in
          refused.stderr and not Path(lab.data("home"), "curated").exists())

    def join(machine: str) -> float:
        start = time.monotonic()
        command(lab, machine, "join", code, "--yes")
        return time.monotonic() - start

    with ThreadPoolExecutor(6) as pool:
        times = list(pool.map(join, swarm.machines[1:-1]))
    swarm.await_coverage()
    lab.environment["HF_HUB_OFFLINE"] = "1"
    swarm.start(swarm.machines[-1])
    del lab.environment["HF_HUB_OFFLINE"]
    times.append(join(swarm.machines[-1]))
    check(f"all have joined by the code, within {max(times):.0f} s each", max(times) < 90)
    for machine in swarm.machines:
        swarm.await_status(machine, "Serving")
    check("one without a hub has its layers from peers", "peers will be asked" in lab.log(swarm.machines[-1]))
    swarm.await_coverage()
    return name


def check_household(swarm: Swarm, name: str) -> None:
    lab, seen = swarm.lab, swarm.health()
    check("strangers see the volunteers, and none of the household's nodes or models",
          {node["id"] for node in seen["nodes"]} == {swarm.node(each)["id"] for each in swarm.machines}
          and [model["name"] for model in seen["models"]] == [name])
    own = lab.run("hub", "health", "--peer", lab.endpoint("curator"), "--wait", "2", "--data", lab.data("hub"))
    check("the curator's own node ignores strangers", own.returncode == 2)
    check("the household doesn't list the swarm's model", name not in command(lab, "home", "list"))
    stranger = ("--join", "curated", "--data", lab.data("curator"), "--wait", "3")
    done = lab.run("curator", "run", hub_mirror.EMBEDDER, "Hello", *stranger)
    check("a model outside the catalog is refused", done.returncode == 1 and name in done.stderr)
    check("the catalog is listed", name in command(lab, "home", "list", "--join", "curated"))
    command(lab, "home2", "pause")
    swarm.ask("home2", "--peer", "127.0.0.1:7777", "--model", "boredling")
    swarm.await_status("home", "Not serving")
    check("the fleet's prompt comes first", "working for you" in command(lab, "home", "status"))
    check("its owner sees the swarm's traffic", "MiB today" in " ".join(command(lab, "home", "status").split()))
    swarm.await_status("home", "Serving")


def check_sources(swarm: Swarm) -> None:
    lab, hub = swarm.lab, swarm.lab.environment["HF_ENDPOINT"]

    def ask(machine: str) -> str:
        done = lab.run(machine, *QUESTION[:-1], "--join", "curated", "--wait", "60", "--data", lab.data(machine))
        return done.stderr if done.returncode == 0 else ""

    notices = ask("v2")
    check("a user gets the embedding from the hub, and keeps no download",
          "from Hugging Face" in notices and "peers will be asked" not in notices
          and not list(Path(lab.data("v2")).glob("curated-clients/*/downloads/**/*.safetensors*")))
    lab.shell("hub", "nft 'add table ip wall; add chain ip wall in { type filter hook input priority 0; };"
              " add rule ip wall in tcp dport 81 drop'")
    lab.environment["HF_ENDPOINT"] = f"http://{lab.public_ipv4('hub')}:81"
    check("or from peers, if a firewall drops the hub's packets", "peers will be asked" in ask("curator"))
    lab.environment["HF_ENDPOINT"] = hub


def check_visitor(swarm: Swarm) -> None:
    """A user with no node in the swarm finds it by a DNS name, and has a poor link to the hub."""
    lab = swarm.lab
    hosts = lab.hosts_files["home2"] = lab.hosts_files["curator"] = lab.directory / "hosts"
    hosts.write_text(f"{lab.public_ipv4('curator')} swarm.test\n")
    code = command(lab, "curator", "curate", "--address", "Swarm.test.")
    wait_for("the curator's node to restart", lambda: lab.log("curator").count("curated   listening") > 1)
    swarm.await_coverage()
    words = [str(lab.bored), *QUESTION[:-1], "--join", code, "--wait", "60", "--data", lab.data("visitor")]

    def partial_files() -> list[Path]:
        return list(Path(lab.data("visitor")).glob("**/*.safetensors"))

    def progress() -> list[float]:
        return [float(size) for size in re.findall(r"([\d.]+) MiB of", lab.log("visitor"))]

    lab.shell("hub", "tc qdisc replace dev eth0 root tbf rate 20mbit burst 100k latency 100ms")
    process = lab.spawn("home2", "visitor", words)
    wait_for("the download's progress", lambda: max(progress(), default=0) > 20, 120)
    process.send_signal(signal.SIGINT)
    process.wait()
    lab.shell("hub", "tc qdisc change dev eth0 root tbf rate 10mbit burst 100k latency 100ms")
    process = lab.spawn("home2", "visitor", words)
    wait_for("the next download's progress", progress, 120)
    # Up to 2 s of data were not saved. A new download would have at most 6 MiB by now.
    check("an interrupted download resumes", progress()[0] > 9)
    lab.shell("hub", "nft 'add rule ip wall in ip protocol tcp drop'")
    lab.nft("home2", "table ip wall { chain in { type filter hook input priority 0; udp length > 900 drop; }; }")
    wait_for("the hub to time out", lambda: "The hub is down" in lab.log("visitor"), 120)
    time.sleep(1)
    check("the hub's data stays while peers send none", partial_files())
    lab.nft("home2", "delete table ip wall")
    check("peers take over from a hub that stalls", process.wait(150) == 0 and not partial_files())
    lab.shell("hub", "nft delete table ip wall; tc qdisc del dev eth0 root")
    hosts.write_text("")
    check("a user who comes back needs no DNS", lab.run("home2", *words[1:]).returncode == 0)


def check_clone(swarm: Swarm) -> None:
    lab = swarm.lab
    shutil.copy(Path(lab.data("home"), "curated"), lab.data("hub"))
    swarm.folder("hub").mkdir()
    for name in ("key", "key-origin", "joined"):
        shutil.copy(swarm.folder("home") / name, swarm.folder("hub"))
    swarm.start("hub", "--curated-memory", "1M")
    wait_for("the copy to start", (swarm.folder("hub") / "node.json").exists)
    ids = {swarm.node(machine)["id"] for machine in ("home", "hub")}
    wait_for("both to be seen", lambda: ids <= {node["id"] for node in swarm.health()["nodes"]}, 120)
    check("a copy of a node joins beside the original", len(ids) == 2 and "is a copy" in lab.log("hub"))
    command(lab, "hub", "leave")


def check_api(swarm: Swarm, repository: str, name: str) -> None:
    lab = swarm.lab
    words = ["serve", "--join", "curated", "--listen", "127.0.0.1:7780", "--wait", "60", "--data", lab.data("v2")]
    lab.spawn("v2", "api", [str(lab.bored), *words])
    commit = json.loads((hub_mirror.CACHE / repository / "listing").read_text())["sha"][:7]
    fetch = f"curl -sf http://127.0.0.1:7780/v1/models/{repository}@{commit} || true"
    wait_for("the API to know the model by its repository", lambda: name in lab.shell("v2", fetch))
    body = json.dumps({"model": f"{name}@{commit}", "prompt": "Hi", "max_tokens": 1})
    post = f"curl -s --json '{body}' http://127.0.0.1:7780/v1/completions"
    check("the API takes the repository without its owner", "choices" in lab.shell("v2", post))


def check_going_back(swarm: Swarm, repository: str, name: str) -> None:
    """The API server of `check_api` follows a name to its successor, and back."""
    lab, successor = swarm.lab, f"{repository}@{hub_mirror.REVISED}"
    body = json.dumps({"model": name, "prompt": "Hi", "max_tokens": 1})
    post = f"curl -s --json '{body}' http://127.0.0.1:7780/v1/completions"

    def curate(*sources: str) -> str:
        """Returns the fingerprint of the first model."""
        made = json.loads(command(lab, "curator", "curate", *sources, "--json"))
        return f"fp_{made['models'][0]['digest'][:8]}"

    curate(repository, successor)
    later = curate(successor)
    wait_for("the name to mean the successor", lambda: later in lab.shell("v2", post), 600)
    first = curate(repository, successor)
    wait_for("the name to mean the first model", lambda: first in lab.shell("v2", post), 600)
    check("a running server follows the curator back", first != later)
    curate(repository)


def check_liars(swarm: Swarm, expected: str) -> None:
    options = ("--join", "curated", "--wait", "60")
    chain = [stage["node"] for stage in swarm.ask("curator", *options)["chain"]]
    liars = [each for each in swarm.machines if swarm.node(each)["id"] in chain][:2]
    for liar in liars:
        swarm.spoil(liar)
    texts = [swarm.ask(machine, *options)["text"] for machine in swarm.machines[:12]]
    accused = {path.name for path in swarm.lab.directory.glob("*/curated-clients/*/evidence/*")}
    check(f"with {len(liars)} liars, {texts.count(expected)} of {len(texts)} responses are right",
          set(texts) == {expected})
    check(f"{len(accused)} liars are caught, and nobody else",
          accused and accused <= {swarm.node(liar)["id"][:8] for liar in liars})


def check_new_catalog(swarm: Swarm) -> None:
    made = json.loads(command(swarm.lab, "curator", "curate", hub_mirror.SMALL, "--json"))
    model = made["models"][0]
    for machine in swarm.machines[:-1]:
        swarm.await_status(machine, "Serving " + model["name"])
    swarm.await_coverage()
    check("a new catalog replaces the old model", swarm.ask("home", "--join", "curated", "--wait", "60")["text"])


def check_earnings(swarm: Swarm) -> None:
    def each(name: str) -> list[Any]:
        return [json.loads(command(swarm.lab, machine, name, "--json")) for machine in swarm.machines]

    def is_booked() -> bool:
        parts = [report["total"]["curated"] for report in each("earnings")]
        return any(part["tokens"] and part["traffic_bytes"] and part["disk_bytes"] for part in parts)

    wait_for("the work to be in bored earnings", is_booked)
    check("volunteers see their work", any(counters["curated"]["tokens"] for counters in each("counters")))


def check_closing(swarm: Swarm) -> None:
    """The curator replaces the key, and closes the swarm with a backup on another computer."""
    lab = swarm.lab
    original, restored = (Path(lab.data(machine), "curator") for machine in ("curator", "v2"))

    def refusal(*words: str) -> str:
        done = lab.run("v2", "curate", *words, "--data", lab.data("v2"))
        return done.stderr if done.returncode == 1 else ""

    check("a lost key is not made anew", "backup" in refusal() and not restored.exists())
    shutil.copytree(original, restored)
    command(lab, "curator", "curate", "--replace-key")
    check("a replaced key signs nothing", "has been replaced" in refusal("--close", "--yes"))
    shutil.copytree(original, restored, dirs_exist_ok=True)
    command(lab, "curator", "curate", "--min-version", "0.0.7")
    check("closing needs consent, after a preview", "Removes Hugging" in refusal("--close"))
    pieces = [path for path in (swarm.folder("curator") / "models/pieces").iterdir() if not path.suffix]
    closed = json.loads(command(lab, "v2", "curate", "--close", "--yes", "--json"))
    check("a backup builds on the newest catalog", closed["minVersion"] == "0.0.7")
    swarm.await_status("curator", "has closed it")
    check("retired layers stay", pieces and all(path.exists() for path in pieces))
    for machine in set(swarm.machines) - {"v2"}:
        lab.nodes[machine].stop()
    check("a key is not replaced unseen", "when one does" in refusal("--replace-key", "--force"))


def check_restart_and_leave(swarm: Swarm) -> None:
    lab, before = swarm.lab, swarm.node("home")
    lab.nodes["home"].kill()
    wait_for("the second node to end", lambda: not (swarm.folder("home") / "node.json").exists())
    swarm.start("home")
    wait_for("its layers", lambda: "curated   ready" in lab.log("home"), 120)
    check("after a crash, the same node serves again", swarm.node("home")["id"] == before["id"])
    wait_for("its peers to be saved", (swarm.folder("home") / "peers").exists)
    lab.nodes["home"].stop()
    swarm.start("home", "--curated-disk", "10M", "--curated-traffic", "10M")
    swarm.await_status("home", "--curated-traffic is used up")
    size = sum(path.stat().st_size for path in (swarm.folder("home") / "models/pieces").iterdir())
    check("lower limits apply to what is already used", size <= 10 << 20)
    seen = lab.health("home", "--join", "curated")
    check("the owner still reaches the swarm", swarm.node("curator")["id"] in str(seen))
    Path(lab.data("home"), "curated").write_text("bored")

    def status() -> str:
        return " ".join(lab.run("home", "status", "--data", lab.data("home")).stdout.split())

    wait_for("the repair", lambda: "Repaired after damage or loss: curated" in status())
    for name in ("curated", "spare-curated"):
        Path(lab.data("home"), name).write_text("bored")
    wait_for("the loss to be reported", lambda: "is not lent to its curated swarm" in status())
    check("a lost code lends nothing", "Strangers can run" not in status())
    check("a lost code deletes nothing", (swarm.folder("home") / "key").exists())
    command(lab, "home", "leave")
    wait_for("the fault to go", lambda: "access files" not in status())
    check("leaving frees the disk, and keeps the fleet",
          not swarm.folder("home").exists() and "Your fleet" in command(lab, "home", "status"))
    check("the day's traffic stays counted",
          int(Path(lab.data("home"), "curated-ledger/traffic").read_text().split()[1]) >= 10 << 20)


def run(lab: Lab, is_full: bool) -> None:
    repository = hub_mirror.LARGE if is_full else hub_mirror.SMALL
    swarm = Swarm(lab, 20 if is_full else 3)
    with ThreadPoolExecutor() as pool:
        pull = pool.submit(command, lab, "hub", "pull", repository)
        name = found(swarm, repository)
        pull.result()
    expected = swarm.ask("hub", "--alone", "--model", name)["text"]
    answer = swarm.ask("home", "--model", repository, "--join", "curated", "--wait", "60")
    check("a chain gives one computer's text", answer["text"] == expected and len(answer["chain"]) > 1)
    check_earnings(swarm)
    check_sources(swarm)
    check_api(swarm, repository, name)
    check_household(swarm, name)
    check_visitor(swarm)
    check_clone(swarm)
    check_going_back(swarm, repository, name)
    if is_full:
        check_liars(swarm, expected)
        check_new_catalog(swarm)
    check_restart_and_leave(swarm)
    check_closing(swarm)


def main() -> None:
    if len(sys.argv) < 2 or sys.argv[2:] not in ([], ["full"]):
        sys.exit(__doc__)
    logs = ROOT / ".build/curated-logs"
    with isolated(prepare=hub_mirror.download, skip_code=77), Lab(Path(sys.argv[1]), logs) as lab:
        lab.environment["BORED_THREADS"] = "1"
        try:
            run(lab, len(sys.argv) > 2)
        except Failure as failure:
            raise Failure(f"{failure}. The logs are in {logs}.") from None


if __name__ == "__main__":
    main()
