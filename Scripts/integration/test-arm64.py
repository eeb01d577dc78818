#!/usr/bin/env python3
"""Checks under QEMU that a release's arm64 program computes what its x86-64 program does.

    test-arm64.py RELEASE_DIRECTORY

Needs root and `make reference-models`. The runs take turns on three CPUs and page sizes. Emulation
on x86 can't show memory-ordering bugs.
"""

import itertools
import json
import os
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
from lab.household_lab import JSON, Lab, expect, last_json, output_of, run_in_lab, until

ROOT = Path(__file__).resolve().parents[2]
MODELS = ROOT / ".build/reference-models"
# A Raspberry Pi 4, a Raspberry Pi 5 and a server, whose CPUs have NEON, dotprod and i8mm.
MACHINES = (("cortex-a72", 4096), ("cortex-a76", 16384), ("max,sve=off,pauth=off", 65536))
TEXT = "Once upon a time, Zoë said 你好"
SAMPLING = ["--seed", "7", "--temperature", "1", "--json"]
Command = list[str | Path]


def prepare() -> None:
    expect(len(sys.argv) == 2, str(__doc__))
    output_of(
        ROOT / "Scripts/setup/need.sh", "qemu-user", "libc6-arm64-cross",
        "libjpeg-turbo-progs", "webp",
    )  # fmt: skip


def unpack(name: str, work: Path) -> Path:
    (work / name).mkdir()
    output_of("tar", "-xf", Path(sys.argv[1], f"bored-linux-{name}.tar.gz"), "-C", work / name)
    return work / name / "bored/bin/bored"


def pictures(work: Path) -> list[Path]:
    """One picture in each format. The decoders have SIMD code of their own for ARM."""
    png = MODELS / "vision/pictures/wide.png"
    webp, ppm, jpeg, progressive = (work / name for name in ("a.webp", "a.ppm", "a.jpg", "b.jpg"))
    output_of("cwebp", png, "-o", webp)
    output_of("dwebp", webp, "-ppm", "-o", ppm)
    output_of("cjpeg", "-outfile", jpeg, ppm)
    output_of("cjpeg", "-progressive", "-sample", "2x1", "-outfile", progressive, ppm)
    return [jpeg, png, webp, progressive]


def cases(work: Path) -> Iterator[tuple[str, Command]]:
    prompt: Command = ["prompt", TEXT, *SAMPLING, "--max-tokens", "8", "--logprobs", "3", "--model"]
    for model in sorted([*MODELS.glob("random/*/*"), *MODELS.glob("stories260K/*")]):
        yield "tokens", [*prompt, model, "--raw"]
    for model in sorted(MODELS.glob("architectures/*")):
        if any(word in model.name for word in ("bert", "nomic", "embedding", "encoder")):
            yield "embeddings", ["embed", model, "--text", TEXT, "--json"]
        else:
            yield "tokens", [*prompt, model, "--raw"]
    for model, picture in zip(sorted(MODELS.glob("vision/*/hf")), itertools.cycle(pictures(work))):
        yield "images", [*prompt, model, "--image", picture]


def results(program: Command, case: Command, data: Path) -> list[JSON]:
    """All that a command prints but its timing. Each side imports the model for itself."""
    lines = output_of(*program, *case, "--alone", "--data", data).strip().split("\n")
    shutil.rmtree(data / "models", ignore_errors=True)
    return [json.loads(line) | {"stats": None} for line in lines]


def adapter(program: Command, folder: Path) -> bytes:
    folder.mkdir()
    examples = folder / "examples.jsonl"
    examples.write_text("".join(json.dumps({"text": f"{TEXT} {n}"}) + "\n" for n in range(8)))
    output_of(
        *program, "train", MODELS / "stories260K/hf", "--examples", examples, "--steps", "3",
        "--batch-size", "2", "--output", folder / "adapter", "--alone", "--data", folder / "data",
    )  # fmt: skip
    return (folder / "adapter/adapter_model.safetensors").read_bytes()


class Mesh:
    """Nodes that each hold half of the built-in model."""

    def __init__(self, native: Command, folder: Path) -> None:
        self.native, self.folder = native, folder
        self.nodes: dict[str, subprocess.Popen[bytes]] = {}
        self.options = ["--no-local-discovery", "--peer", "127.0.0.1:7000"]

    def add(self, program: Command) -> str:
        """Starts a node, and returns its ID once it holds layers."""
        data: Command = ["--data", self.folder / str(len(self.nodes))]
        node: str = last_json(output_of(*program, "key", "--json", *data))["id"]
        self.nodes[node] = subprocess.Popen(
            [*program, "node", *data, *self.options, "--layers", "3", "--run", "always",
             "--no-port-mapping", "--listen", f"127.0.0.1:{7000 + len(self.nodes)}"],
            stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL,
        )  # fmt: skip
        until("a node holds layers", lambda: node in self.holders(), 180)
        return node

    def holders(self) -> list[str]:
        health = [*self.native, "health", "--json", *self.options, "--data", self.folder / "health"]
        report = subprocess.run(health, capture_output=True, text=True, check=False).stdout
        nodes = last_json(report or "{}").get("nodes", [])
        return [node["id"] for node in nodes if node["holdings"]]


def survive_a_kill(native: Command, first: Command, second: Command, folder: Path) -> None:
    """Kills the stage that runs `second` mid-response. One that runs `first` takes over."""
    mesh, held = Mesh(native, folder), folder / "held"
    survivor, victim = mesh.add(first), mesh.add(second)
    ask: Command = ["prompt", "Once upon a time", "--raw", *SAMPLING, "--max-tokens", "40"]
    ask += ["--data", folder / "client"]
    expected = last_json(output_of(*native, *ask, "--alone"))["ids"]
    prompt = subprocess.Popen(
        [*second, *ask, *mesh.options, "--stats", "--wait", "180"], stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT, text=True, env=os.environ | {"BORED_TEST_HOLD": f"10:{held}"},
    )  # fmt: skip
    until("the response has begun", held.exists, 180)
    mesh.nodes[victim].kill()
    held.unlink()
    successor = mesh.add(first)
    output = prompt.communicate(timeout=300)[0]
    end = last_json(output)
    expect(victim in output and end.get("ids") == expected, output)
    expect({stage["node"] for stage in end["chain"]} == {survivor, successor}, output)
    for node in mesh.nodes.values():
        node.kill()
        node.wait()


def test(lab: Lab) -> None:
    native: Command = [unpack("amd64", lab.work)]
    machines: list[Command] = [
        ["qemu-aarch64", "-L", "/usr/aarch64-linux-gnu", "-cpu", cpu, "-p", str(page), program]
        for program in (unpack("arm64", lab.work), unpack("arm64-static", lab.work))
        for cpu, page in MACHINES
    ]
    counts: dict[str, int] = {}
    for (kind, case), arm in zip(cases(lab.work), itertools.cycle(machines)):
        ours, theirs = results(native, case, lab.work / "x86"), results(arm, case, lab.work / "arm")
        expect(ours == theirs, f"{arm + case}\nx86-64: {ours}\narm64: {theirs}")
        counts[kind] = counts.get(kind, 0) + 1
    expect(len(counts) == 3, "reference models are missing: make reference-models")
    print("Models with equal results:", ", ".join(f"{kind} {n}" for kind, n in counts.items()))

    programs = enumerate([native, *machines[:3]])
    adapters = {adapter(program, lab.work / f"train-{n}") for n, program in programs}
    expect(len(adapters) == 1, "the adapters differ")
    print("The adapters are equal")

    survive_a_kill(native, native, machines[1], lab.work / "arm-dies")
    survive_a_kill(native, machines[2], native, lab.work / "x86-dies")
    print("A mixed chain keeps its output when either stage is killed")


if __name__ == "__main__":
    run_in_lab(prepare, test)
