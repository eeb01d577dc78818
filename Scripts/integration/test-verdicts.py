#!/usr/bin/env python3
"""Damages a car's weights in the middle of a batch, in a fleet with two gateways.

usage: .build/python/bin/python Scripts/integration/test-verdicts.py BORED

The batch must equal `--alone`, the other gateway must stop using the car, and the administrator
must find its pay held. Needs root.
"""

import contextlib
import json
import re
import sys
import threading
import time
import urllib.request
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import openai

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
from lab.commands import JSON, attempt, last_json, output_of, running
from lab.errors import expect
from lab.isolation import isolated
from lab.nodes import QUIET, Node
from lab.waiting import until, wait_for

PEER = ("--peer", "127.0.0.1:7801")
PORTS = {"first": 7701, "second": 7702}
POLICY = {"payment": {"currency": "EUR", "payout": "140", "gateways": list(PORTS), "prices": {
    "*": {"input": "1000", "output": "4000", "batch": {"input": "500", "output": "2000"}}}}}


def metric(port: int, series: str) -> float:
    request = urllib.request.Request(
        f"http://127.0.0.1:{port}/metrics", headers={"Authorization": "Bearer owner"})
    with urllib.request.urlopen(request, timeout=60) as response:
        text = response.read().decode()
    return sum(map(float, re.findall(f"^{re.escape(series)}\\S* (\\S+)$", text, re.MULTILINE)))


def requests(count: int) -> bytes:
    return b"".join(json.dumps({
        "custom_id": f"r{number}", "method": "POST", "url": "/v1/completions",
        "body": {"model": "boredling", "max_tokens": 24, "prompt": f"There were {number} cars"},
    }).encode() + b"\n" for number in range(count))


def texts(results: bytes) -> dict[str, str]:
    lines = map(json.loads, results.splitlines())
    return {each["custom_id"]: each["response"]["body"]["choices"][0]["text"] for each in lines}


class Fleet:
    """Four cars, an administrator, and two gateways with their own data directories."""

    def __init__(self, bored: Path, work: Path, cleanup: contextlib.ExitStack) -> None:
        self.bored, self.work, self.cleanup = bored, work, cleanup
        self.run("admin", "fleet", "new", "cars")
        token = self.run("admin", "fleet", "token", "image").strip()
        self.cars = [self.park(number, token) for number in range(1, 5)]
        self.run("admin", "fleet", "renew", *PEER)
        for name in (*PORTS, "member"):
            code = self.run("admin", "fleet", "invite", "--name", name, *PEER)
            self.run(name, "fleet", "join", code.strip())
        (work / "policy.json").write_text(json.dumps(POLICY))
        self.run("admin", "fleet", "apply", work / "policy.json", *PEER)
        # The second one can learn of a fault only from the first.
        self.serve("first", "spot")
        self.serve("second", "none")

    def run(self, name: str, *words: str | Path) -> str:
        return output_of(self.bored, *words, "--data", self.work / name)

    def spawn(self, name: str, *words: str) -> Node:
        with (self.work / f"{name}.log").open("w") as log:
            return Node(self.cleanup.enter_context(running(
                self.bored, *words, "--data", self.work / name, "--threads", "1", stdout=log,
                stderr=log)), self.work / f"{name}.log")

    def park(self, number: int, token: str) -> Node:
        car = self.spawn(
            f"car{number}", "node", "--listen", f"127.0.0.1:{7800 + number}", "--run", "always",
            "--name", f"car{number}", "--metrics", f"127.0.0.1:{7900 + number}", "--join", token,
            *QUIET, *(PEER if number > 1 else ()))
        car.await_event("ready", 120)
        return car

    def serve(self, name: str, check: str) -> None:
        server = self.spawn(name, "serve", "--listen", f"127.0.0.1:{PORTS[name]}", "--key",
                            "owner", "--check", check, *PEER)
        until("the server", lambda: "listening" in server.log)

    def customer(self, gateway: str) -> openai.OpenAI:
        key = last_json(self.run(gateway, "api-key", "add", "acme", "--json"))["key"]
        return openai.OpenAI(base_url=f"http://127.0.0.1:{PORTS[gateway]}/v1", api_key=key)

    @contextlib.contextmanager
    def bad_memory(self, car: str) -> Iterator[None]:
        """Nodes map their weights, so changing the file stands for it. It outlasts each repair."""
        pieces = sorted((self.work / car / "models/pieces").iterdir())
        piece = next(path for path in pieces if path.stat().st_size > 300_000)
        is_over = threading.Event()

        def spoil() -> None:
            while not is_over.wait(0.05):
                with contextlib.suppress(OSError), piece.open("r+b") as file:
                    file.seek(200_000)
                    file.write(b"\x00\x38" * 2_000)

        with ThreadPoolExecutor() as pool:
            pool.submit(spoil)
            try:
                yield
            finally:
                is_over.set()


def start_batch(client: openai.OpenAI, count: int) -> str:
    file = client.files.create(file=("in.jsonl", requests(count)), purpose="batch")
    return client.batches.create(
        input_file_id=file.id, endpoint="/v1/completions", completion_window="24h").id


def results(client: openai.OpenAI, batch: str) -> dict[str, str]:
    file = until("the batch's end", lambda: client.batches.retrieve(batch).output_file_id, 400)
    return texts(client.files.content(file).content)


def check_batch(fleet: Fleet, client: openai.OpenAI, count: int) -> None:
    batch = start_batch(client, count)
    before = metric(7904, "bored_energy_tokens_total")
    until("the car at work", lambda: metric(7904, "bored_energy_tokens_total") > before + 1_500, 200)
    with fleet.bad_memory("car4"):
        convicted = 'bored_convicted_nodes{state="proven"}'
        until("the conviction", lambda: metric(PORTS["first"], convicted), 300)
        seconds = wait_for("the other gateway", lambda: metric(PORTS["second"], convicted), 60)
        delivered = results(client, batch)
    (fleet.work / "in").write_bytes(requests(count))
    fleet.run("alone", "batch", fleet.work / "in", "--output", fleet.work / "out", "--alone")
    alone = texts((fleet.work / "out").read_bytes())
    wrong = [name for name, text in alone.items() if delivered.get(name) != text]
    expect(not wrong, f"{len(wrong)} responses differ from those of --alone: {wrong[:9]}")
    total = last_json(fleet.run("first", "api-key", "list", "--json"))["total"]
    usage = client.batches.retrieve(batch).usage
    expect(usage is not None and total["tokens"] == usage.total_tokens <= count * 30,
           f"{usage} is billed as {total}")
    print(f"{count} responses equal --alone; the other gateway followed after {seconds:.0f} s")


def check_second_gateway(fleet: Fleet, client: openai.OpenAI, earlier: str) -> None:
    """Its finished batch lists the car's results, and the car gets no new work."""
    recalled = last_json(fleet.run("second", "audit", "--list", "--json"))["recalled"]
    expect([(each["batch"], each["customer"], each["node"][:8]) for each in recalled] == [
        (earlier, "acme", fleet.cars[3].id)], f"the operator's list: {recalled}")
    shown = client.batches.retrieve(earlier).to_dict().get("recalled")
    expect(shown == recalled[0]["customIDs"], f"the customer's list: {shown}")
    before = metric(7904, "bored_energy_tokens_total")
    results(client, start_batch(client, 100))
    for number in range(12):
        client.responses.create(model="boredling", input=f"{number} meshes", max_output_tokens=16)
    time.sleep(1.5)
    expect(metric(7904, "bored_energy_tokens_total") == before, "the convicted car still works")
    fleet.run("member", "prompt", "Hello", "--max-tokens", "4", *PEER)
    expect(not (fleet.work / "member/evidence").exists(), "a mere member has got the proof")


def check_held_pay(fleet: Fleet) -> None:
    def statement() -> JSON:
        month = time.strftime("%Y-%m", time.gmtime())
        return last_json(fleet.run("admin", "fleet", "statement", "--month", month, "--json",
                                   "--output", fleet.work / "statement"))

    status = attempt(fleet.bored, "fleet", "status", *PEER, "--data", fleet.work / "admin")
    expect(re.search("car4.*convicted", status.stdout) is not None, status.stdout + status.stderr)
    for name in PORTS:
        fleet.run(name, "fleet", "export", fleet.work / f"{name}.export")
        fleet.run("admin", "fleet", "import", fleet.work / f"{name}.export")
    held = statement()
    fleet.run("admin", "fleet", "adjust", "car4", "--release")
    released = statement()
    paid = float(released["paid_out"]) - float(held["paid_out"])
    expect(abs(paid - float(held["held"])) < 1e-7 < paid and float(released["held"]) == 0,
           f"held: {held}\nreleased: {released}")
    print("the administrator sees the conviction, and releases the held pay")


def main(bored: str) -> None:
    with isolated() as work, contextlib.ExitStack() as cleanup:
        try:
            fleet = Fleet(Path(bored).resolve(), work, cleanup)
            first, second = fleet.customer("first"), fleet.customer("second")
            earlier = start_batch(second, 200)
            results(second, earlier)
            check_batch(fleet, first, 2_000)
            check_second_gateway(fleet, second, earlier)
            until("the car's repair", lambda: " damaged " in fleet.cars[3].log)
            check_held_pay(fleet)
        except Exception:
            for name in (*PORTS, "car4"):
                print(f"{name}:\n{(work / f'{name}.log').read_text()[-3000:]}")
            raise


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    main(sys.argv[1])
