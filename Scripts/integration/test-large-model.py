#!/usr/bin/env python3
"""Runs a model that fits on none of three computers, whose memory limits the kernel enforces.

usage: Scripts/integration/test-large-model.py BORED [full]

With `full`, a dense model of 14 GB runs on computers of 8 GB, which takes 22 GB of memory and
30 GB of disk. Otherwise both are about 20 times smaller. The weights are random. Needs root.

A second fleet then gets a prompt whose KV cache fits on none of its computers, and a third one
deletes a model while it is being copied.
"""

import contextlib
import json
import sys
import time
from collections.abc import Iterator
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
from lab import ROOT, wide_model
from lab.commands import JSON, Process
from lab.computers import Hardware
from lab.core import Lab
from lab.household import CABLE, MACHINES, PATIENCE, PROMPT, Household, check, layout, response
from lab.isolation import isolated
from lab.links import Link
from lab.waiting import until


class Home(Household):
    def __init__(self, lab: Lab, layer_count: int, inner_size: int, memory_bytes: int) -> None:
        super().__init__(lab, [Hardware(memory_bytes, link=CABLE)] * 3)
        self.expected = self.import_model(layer_count, inner_size)["text"]
        # At full size, the model just fits beside a program that takes half of one computer.
        self.has_spare_memory = memory_bytes > 1 << 30

    def is_right(self, output: str) -> bool:
        """Whether the three nodes, and no client, have computed the text of one process."""
        found = response(output)
        nodes = {node.id for node in self.lab.nodes.values()}
        return bool(found["text"] == self.expected) and set(layout(found["chain"])) == nodes

    @contextlib.contextmanager
    def in_mid_response(self) -> Iterator[Process]:
        lab, hold = self.lab, self.lab.directory / "hold"
        words = ["env", f"BORED_TEST_HOLD=3:{hold}", str(lab.bored), *PROMPT]
        client = lab.spawn("desk", "client", [*words, "--data", lab.data("desk")])
        until("the third token", hold.exists, PATIENCE)
        yield client
        hold.unlink()


def check_clients(home: Home) -> None:
    plan = json.loads(home.run("desk", "model", "plan", "big", "--json"))
    check("any computer can plan it", "fits" in home.run("attic", "model", "plan", "big"))
    for machine in MACHINES[:2]:
        output = home.run(machine, *PROMPT)
        check(f"all three compute a prompt from {machine}", home.is_right(output))
        check(f"as planned: {layout(plan['stages'])}",
              layout(response(output)["chain"]) == layout(plan["stages"]))
    home.serve("desk")
    body: JSON = {"model": "big", "prompt": "Hi", "seed": 1, "max_tokens": 8}
    check("the API responds", home.call("desk", "/v1/completions", body).get("choices"))
    for machine in MACHINES[:2]:
        text = f"{machine} has asked this"
        home.run(machine, "prompt", text, "--model", "big", "--max-tokens", "1", "--as", "owner")
        usage = home.call("desk", "/v1/completions", body | {"prompt": text})["usage"]
        is_cached = usage["prompt_tokens_details"]["cached_tokens"] > 10
        check(f"it shares a cache with {machine}: {is_cached}", is_cached == (machine == "desk"))
    home.call("desk", "/api/generate", {"model": "big", "keep_alive": 0})
    until("the model is unloaded", lambda: "big" not in home.run("laptop", "ps"))
    body = {"model": "big", "prompt": "Hi", "stream": False, "options": {"num_predict": 1}}
    check("a response times its load", home.call("desk", "/api/generate", body)["load_duration"])
    home.run("laptop", "stop", "big")
    home.call("desk", "/api/generate", {"model": "big"})
    check("and unloads and loads the model", "big" in home.run("desk", "ps"))


def check_pause(home: Home) -> None:
    with home.in_mid_response() as client:
        home.run("desk", "pause")
        home.lab.nodes["desk"].await_event("presence  paused")
    client.wait(PATIENCE)
    check("a paused node finishes its owner's response", home.is_right(home.lab.log("client")))
    check("and computes the next", home.is_right(home.run("desk", *PROMPT)))
    home.run("desk", "resume")


def check_reboot(home: Home) -> None:
    with home.in_mid_response() as client:
        home.lab.computers["attic"].stop()
    time.sleep(60)
    check("a response waits for a computer that is off", client.poll() is None)
    home.boot("attic")
    client.wait(PATIENCE)
    check("and ends unchanged", home.is_right(home.lab.log("client")))


def check_lost_source(home: Home) -> None:
    """Only `desk` stores its layers."""
    home.lab.nodes["desk"].process.terminate()
    home.lab.nodes["desk"].process.wait()
    home.lab.computers["desk"].stop()

    def said(*words: str) -> str:
        done = home.lab.run("laptop", *words, "--data", home.lab.data("laptop"), seconds=PATIENCE)
        return done.stdout + done.stderr

    plan = said("model", "plan", "big")
    check("a plan says what is missing", "not counted: desk" in plan and "no running node" in plan)
    check("and so does a prompt", "Turn on desk" in said(*PROMPT).splitlines()[-1])
    check("the layers that stay loaded are shown", "Parts of big" in said("ps"))


def check_other_program(home: Home) -> None:
    with home.in_mid_response() as client:
        program = home.take_half_of_memory("desk")
        home.lab.nodes["desk"].await_event("released  big")
    code, output = client.wait(PATIENCE), home.lab.log("client")
    check("a program gets half of a computer's memory", program.poll() is None)
    if code == 0 and home.has_spare_memory:
        check("and the response ends unchanged on a new layout", home.is_right(output))
    else:
        check("and the response says why it ends", code == 1 and "other programs" in output)
        listed = home.call("desk", "/v1/models/big")
        check("the API promises no context", not listed.get("usable_context_length"))
    program.kill()
    check("the model returns after it", home.is_right(home.run("desk", *PROMPT, "--wait", "60")))


def check_alone(home: Home) -> None:
    words = ["prompt", "Hi", "--model", "big", "--max-tokens", "1", "--alone"]
    done = home.lab.run("desk", *words, "--data", home.lab.data("desk"), seconds=PATIENCE)
    check("--alone runs it, and says what is missing",
          done.returncode == 0 and "more memory, so it runs from disk" in done.stderr)


def run(home: Home) -> None:
    home.join()
    # A policy without models or payment leaves layouts in force.
    (policy := home.lab.directory / "policy.json").write_text('{"limits": {"threads": 2}}')
    home.run("desk", "fleet", "apply", str(policy))
    check_clients(home)
    stored = [home.pieces(machine) for machine in MACHINES]
    check_pause(home)
    check_reboot(home)
    for order in (MACHINES, MACHINES[::-1]):
        for machine in order:
            home.lab.computers[machine].stop()
        for machine in order:
            home.boot(machine)
        home.await_all()
        check(f"after a power cut, with {order[0]} first", home.is_right(home.run("desk", *PROMPT)))
    check("no restart has copied anything", stored == [home.pieces(each) for each in MACHINES])
    if home.lab.computers["desk"].cgroup:
        check_other_program(home)
        check_alone(home)
    check_lost_source(home)


def check_long_context(lab: Lab) -> None:
    """An eighth of Qwen3-4B's weights, of its KV cache for 32,000 tokens, and of the 6.5 GB that
    the system leaves on a desktop of 8 GB."""
    home = Household(lab, [Hardware(800 << 20, link=CABLE)] * 3)
    template = "{% for message in messages %}{{ message.content }};{% endfor %}"
    wide_model.write(file := lab.directory / "big.gguf", 36, 64, 768, 19, template)
    home.run("bench", "model", "import", str(file), "--name", "big")
    file.unlink()
    text = "x" * 3_300

    def context() -> int:
        plan = json.loads(home.run("desk", "model", "plan", "big", "--json"))
        return int(plan["usableContextLength"])

    def is_listed(count: int, machine: str = "desk") -> bool:
        """Whether agents are told about as much, which the memory's use makes vary."""
        listed = home.call(machine, "/v1/models/big")["usable_context_length"]
        return bool(abs(listed - count) < count / 10)

    def chain(prompt: str) -> dict[str, list[int]]:
        return layout(response(home.run("desk", PROMPT[0], prompt, *PROMPT[2:]))["chain"])

    home.start_node("desk")
    home.serve("desk")
    check(f"one computer has room for {(count := context())} tokens", 2_000 < count < len(text))
    check("the API says so too", is_listed(count))
    error = home.call("desk", "/v1/completions", {"model": "big", "prompt": text})["error"]
    check(f"and refuses more: {error['message']}", "of memory is missing" in error["message"])
    turns = [("user", text), ("assistant", "Yes"), ("user", "Hi")]
    body: JSON = {"model": "big", "stream": False, "options": {"num_predict": 1},
                  "messages": [{"role": role, "content": said} for role, said in turns]}
    reply = home.call("desk", "/api/chat", body)
    check("a chat drops old messages", reply["prompt_eval_count"] < 100)
    lab.computers["desk"].stop()
    lab.computers["desk"].start()
    home.join()
    check(f"three have room for {(count := context())}", count > 2 * len(text))
    home.serve("attic")
    check("the API says so where it is not stored", is_listed(count, "attic"))
    check("a short prompt takes one of them", len(chain("Hi")) == 1)
    home.serve("desk")
    check("the API counts all three while one holds the model", is_listed(count))
    check(f"a long one takes more: {(wide := chain(text))}", len(wide) > 1)
    check("and that layout stays", chain("Hi") == wide)


def check_deletion(lab: Lab) -> None:
    home = Household(lab, [Hardware(400 << 20, link=Link(20, 20))] * 3)
    home.import_model(15, 2_080)
    home.join()
    client = lab.spawn("attic", "client", [str(lab.bored), *PROMPT, "--data", lab.data("attic")])
    until("the model is being copied", lambda: "copying big" in lab.log("client"), PATIENCE)
    home.run("desk", "rm", "big")
    check("a request that waits for a deleted model fails",
          client.wait(120) == 1 and "has been deleted" in lab.log("client"))
    check("and has not brought it back", "big" not in home.run("attic", "status"))


def main() -> None:
    if len(sys.argv) < 2 or sys.argv[2:] not in ([], ["full"]):
        sys.exit(__doc__)
    # The small model fills all three computers, so that noisy speeds leave it one split.
    sizes = (40, 14_336, 8 * 10**9) if sys.argv[2:] else (15, 2_080, 400 << 20)
    with isolated("tc", "curl"):
        with Lab(Path(sys.argv[1]), ROOT / ".build/large-model-logs") as lab:
            run(Home(lab, *sizes))
        with Lab(Path(sys.argv[1]), ROOT / ".build/long-context-logs") as lab:
            check_long_context(lab)
        with Lab(Path(sys.argv[1]), ROOT / ".build/deletion-logs") as lab:
            check_deletion(lab)


if __name__ == "__main__":
    main()
