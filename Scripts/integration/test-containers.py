#!/usr/bin/env python3
"""Runs the README's container commands under a Docker engine of its own.

usage: Scripts/integration/test-containers.py BORED

Needs root, Docker and Compose. The image is made from the program BORED, unless BORED_IMAGE names
the output of `docker save boredmesh`.
"""

import json
import re
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
from lab import ROOT, hub_mirror
from lab.commands import JSON, attempt, last_json, output, output_of, running
from lab.compose import ComposeHost
from lab.core import Lab
from lab.errors import expect
from lab.isolation import isolated
from lab.namespaces import entered
from lab.waiting import until

HUB_ADDRESS = "192.0.2.1"
UP = "docker compose up --detach"


def readme_commands() -> list[str]:
    """The lines of the first `sh` block under the README's heading on containers."""
    text = (ROOT / "README.md").read_text()
    found = re.search(r"(?ims)^#+ [^\n]*containers.*?^```sh\n(.*?)^```", text)
    expect(found, "README.md has no sh block under a heading on containers")
    lines = (line.partition("#")[0].strip() for line in (found[1] if found else "").splitlines())
    return [line for line in lines if line]


def run(host: ComposeHost, line: str) -> str:
    """Runs a command line that has to succeed, and shows it with its output."""
    done = attempt(*host.shell(line), seconds=600)
    shown = "" if " --json" in line else done.stdout
    print(f"$ {line}\n{shown}", end="")
    return output(done, line)


def nodes(host: ComposeHost) -> set[str]:
    """The running nodes' containers, as `docker ps` abbreviates their IDs."""
    return {line[:12] for line in host.compose("ps", "-q", "node").split()}


def check_split(host: ComposeHost) -> JSON:
    """Five named nodes each hold half of one model, and two hold each layer. Returns the model."""
    def settled() -> JSON | None:
        report = json.loads(attempt(*host.shell("docker compose run --rm health --json")).stdout)
        is_whole = len(report["nodes"]) == 5 and len(report["models"]) == 1
        return report if is_whole and min(report["models"][0]["holders"]) >= 2 else None

    report = until("a second holder for every layer", settled, 120, 1)
    model: JSON = report["models"][0]
    expect({node.get("name") for node in report["nodes"]} == nodes(host), f"names in {report}")
    expect(sum(model["holders"]) <= 5 * -(-len(model["holders"]) // 2), f"not split: {model}")
    return model


def check_response(lab: Lab, host: ComposeHost, model: JSON) -> None:
    """By default, a prompt and the API get the model's text as one process generates it."""
    words = '"Who are you?" --seed 7 --max-tokens 12 --json'
    mesh = last_json(run(host, f"docker compose run --rm prompt {words}"))
    words += f" --alone --model {model['digest']}"
    alone = last_json(run(host, f"docker compose exec -T serve bored prompt {words}"))
    expect(mesh["ids"] == alone["ids"], f"the mesh said {mesh['text']}, not {alone['text']}")
    expect(len(mesh["chain"]) > 1, "one container responded alone")
    chat = {"messages": [{"role": "user", "content": "Who are you?"}], "seed": 7, "max_tokens": 12}
    reply = json.loads(output_of(*lab.inside(host.machine, [
        "curl", "-sSf", "--noproxy", "*", "-d", json.dumps(chat),
        "http://127.0.0.1:7777/v1/chat/completions"])))
    expect(reply["choices"][0]["message"]["content"] == alone["text"], f"the API said {reply}")


def check_kill(lab: Lab, host: ComposeHost, prompt: str, kill: str) -> None:
    """A response continues, with the same text, after a node of its chain is killed."""
    text, notes = lab.directory / "text", lab.directory / "notes"
    with (
        text.open("wb") as out, notes.open("wb") as err,
        running(*host.shell(f"{prompt} --seed 7"), stdout=out, stderr=err) as process,
    ):  # fmt: skip
        until("the first words", lambda: len(text.read_bytes()) > 10 or process.poll() is not None)
        chain = until("a chain", lambda: re.search(r"\(chain: (\w+) ", notes.read_text()), 5)
        run(host, kill.replace("NAME", chain[1]))
        code = process.wait(300)
    print(f"$ {prompt}\n{text.read_text()}{notes.read_text()}", end="")
    last = re.findall(r"\(chain: .*", notes.read_text())[-1]
    expect(code == 0 and chain[1] not in last, "the response did not fail over")
    undisturbed = output_of(*host.shell(re.sub(r"--pace \d+", "--seed 7", prompt)))
    expect(text.read_text() == undisturbed, f"without a kill, the text is: {undisturbed}")


def check_watch(lab: Lab, host: ComposeHost) -> None:
    screen, line = lab.directory / "watch", "docker compose run --rm --name watch health --watch"
    with screen.open("wb") as out, running(*host.shell(line), stdout=out) as process:
        name = min(nodes(host))
        until("a second report", lambda: screen.read_text().count(name) > 1)
        run(host, "docker stop watch")
        expect(process.wait(30) == 0, "health --watch failed")


def check_restart(host: ComposeHost, up: str) -> None:
    """The nodes stop in order, and have the same keys after `down` and `up`."""
    def keys() -> set[str]:
        return {
            last_json(output_of(*host.shell(f"docker exec {name} bored key --json")))["id"]
            for name in nodes(host)}

    before, names = keys(), " ".join(nodes(host))
    run(host, "docker compose stop")
    codes = output_of(*host.shell(f"docker inspect --format '{{{{.State.ExitCode}}}}' {names}"))
    expect(set(codes.split()) == {"0"}, f"the nodes' exit codes are {codes.split()}")
    run(host, "docker compose down")
    run(host, up)
    expect(keys() == before, "the nodes have other keys after down and up")


def check(lab: Lab, host: ComposeHost, hub: hub_mirror.Server) -> None:
    up, *others, prompt, kill, up_with_model = readme_commands()
    run(host, up)
    # What follows `up` has to work at once.
    for line in others:
        run(host, line)
    check_response(lab, host, check_split(host))
    check_watch(lab, host)
    check_kill(lab, host, prompt, kill)

    up_with_model = re.sub(r"(?<=^BORED_MODELS=)\S+", hub_mirror.SMALL, up_with_model)
    run(host, up_with_model)
    model = check_split(host)
    expect(len(model["holders"]) == 30, f"the nodes serve {model['name']}")
    check_response(lab, host, model)
    check_restart(host, up_with_model)
    size = (hub_mirror.CACHE / hub_mirror.SMALL / "model.safetensors").stat().st_size
    expect(hub.byte_count < 1.2 * size, f"{hub.byte_count} bytes were downloaded for {size}")

    run(host, f"BORED_LAYERS=6 {UP} --scale node=1")
    chain = last_json(run(host, "docker compose run --rm prompt Hello --json"))["chain"]
    expect([stage["layers"] for stage in chain] == [[0, 6]], f"one node's chain is {chain}")
    done = attempt(*host.shell(f"BORED_MODELS=nobody/nothing {UP}"), seconds=120)
    expect(done.returncode, "up succeeded with a model that does not exist")
    expect("nobody/nothing" in host.compose("logs", "node"), "the log does not name that model")


def main() -> None:
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    with (
        isolated("dockerd", prepare=lambda: hub_mirror.download([hub_mirror.SMALL])),
        Lab(Path(sys.argv[1])) as lab,
    ):  # fmt: skip
        lab.add_machine("host")
        lab.shell("host", f"ip link set lo up; ip address add {HUB_ADDRESS}/32 dev lo")
        with entered(lab.namespace("host")):
            hub = lab.cleanup.enter_context(hub_mirror.serving(HUB_ADDRESS))
        host = ComposeHost(lab, "host", "", {"HF_ENDPOINT": hub.url})
        try:
            check(lab, host, hub)
        except BaseException:
            print(host.compose("logs", "--tail", "20"))
            raise
    print("containers: passed")


if __name__ == "__main__":
    main()
