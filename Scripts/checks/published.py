#!/usr/bin/env python3
"""Rebuilds the models of Tests/Published as sparse files, and checks what `bored` makes of them.

Needs a release build, and a temporary directory that allows sparse files of 1 TB.
"""

import argparse
import math
import os
import re
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Iterator
from concurrent.futures import ProcessPoolExecutor
from functools import partial
from pathlib import Path

sys.path[:0] = [str(Path(__file__).resolve().parents[1] / name) for name in ("", "compare")]

from lab import ROOT
from lab.commands import JSON, attempt, last_json
from lab.errors import Failure, expect
from published_facts import PACKED_TYPES, TEXT_PARTS, Description, Group, parse, read
from published_files import rebuild

CORPUS = ROOT / "Tests/Published"
# A piece also has a header and padding, and keeps some small matrices in F32.
TOLERANCE, SLACK_BYTES = 0.01, 16_384
# The first piece also holds the vocabulary.
BYTES_PER_TOKEN = 32
MOST_WORKERS = 4
LAYER_NUMBER = re.compile(r"\.(\d+)\.")
EXPERT_RANGE = re.compile(r"experts\.\{0\.\.(\d+)\}")


class Program:
    """Runs `bored model` without a network or the user's settings."""

    def __init__(self, path: Path, home: Path, seconds: float) -> None:
        self.path, self.seconds = path.resolve(), seconds
        self.environment = {
            key: value for key, value in os.environ.items() if not key.startswith("BORED_")
        } | {"HOME": str(home), "BORED_NO_LOCAL_DISCOVERY": "1", "BORED_NO_PORT_MAPPING": "1"}

    def model(self, *words: str | Path) -> JSON:
        done = attempt(
            self.path, "model", *words, "--json", env=self.environment, seconds=self.seconds
        )
        reason = " ".join((done.stderr or done.stdout).split())
        expect(not done.returncode, f"model {words[0]} exits with {done.returncode}: {reason}")
        return last_json(done.stdout)


def has_narrow_scales(model: Description, group: Group) -> bool:
    """Whether a tensor has a scale for every 32 weights of a row."""
    names = (group.names[0] + "_scale", group.names[0].removesuffix("weight") + "scale")
    scales = (each for each in model.groups if each.names[0] in names and each.shape)
    return any(each.shape[-1] * 32 == group.shape[-1] for each in scales)


def stored_bytes(model: Description, group: Group, is_nvfp4: bool) -> float:
    """A tensor's size after import, by "Weight formats" in docs/reference/model-support.md."""
    if group.type in PACKED_TYPES:
        return group.parameter_count * (20 if is_nvfp4 else 17) / 32
    if group.type.startswith("F8_"):
        if has_narrow_scales(model, group):
            return group.parameter_count * 2
        # The keys' half of this matrix is transposed, and so becomes F16.
        is_split = group.names[0].endswith(".kv_b_proj.weight")
        return group.parameter_count * ((17 / 16 + 2) / 2 if is_split else 17 / 16)
    if group.type in ("F32", "F16", "BF16"):
        return group.parameter_count * (2 if len(group.shape) > 1 else 4)
    return group.byte_count


def expected_pieces(model: Description) -> dict[str, float]:
    # Of the two FP4 formats, only NVFP4 has its scales in E4M3.
    is_nvfp4 = any(each.type == "F8_E4M3" and not each.parameter_count for each in model.groups)
    pieces: dict[str, float] = defaultdict(float)
    layers: dict[int, float] = defaultdict(float)
    for group in model.groups:
        size = stored_bytes(model, group, is_nvfp4)
        if group.part in ("ends", "mtp"):
            pieces[group.part] += size * len(group.names)
        elif size and group.part.endswith("layers"):
            for name in group.names:
                layers[int(LAYER_NUMBER.findall(name)[0]) - (group.part == "joined layers")] += size
    order = map(int, model.pieces.get("order", sorted(layers)))
    return pieces | {f"layer {index}": layers[block] for index, block in enumerate(order)}


def reported_pieces(info: JSON) -> dict[str, int]:
    layers = {f"layer {index}": size for index, size in enumerate(info["layerBytes"])}
    return {"ends": info["endsBytes"], "mtp": info.get("mtpLayerBytes", 0)} | layers


def wrong_fields(expected: JSON, found: JSON) -> Iterator[str]:
    for key, value in expected.items():
        if found.get(key) != value:
            yield f"{key} is {found.get(key)} instead of {value}"


def differences(model: Description, info: JSON) -> Iterator[str]:
    yield from wrong_fields(model.info, info)
    parameters = model.parameter_count(*TEXT_PARTS)
    if abs(info["parameters"] - parameters) > model.tolerance.get("parameters", 0):
        yield f"{info['parameters']:,} parameters instead of {parameters:,}"
    expected = expected_pieces(model)
    for piece, size in reported_pieces(info).items():
        tokens = model.gguf.get("tokenizer.ggml.tokens", 0) if piece == "ends" else 0
        right = expected.get(piece, 0)
        if abs(size - right) > TOLERANCE * right + SLACK_BYTES + BYTES_PER_TOKEN * tokens:
            yield f"the piece `{piece}` has {size:,} bytes instead of about {right:,.0f}"
            return


def check(bored: Program, path: Path, work: Path) -> str:
    model = read(path)
    source = rebuild(model, work)
    info = bored.model("info", source)
    wrong = list(differences(model, info))
    if model.plan:
        plan = bored.model("plan", source, "--alone", "--memory", "2000G", "--threads", "1")
        wrong += [f"in the plan, {each}" for each in wrong_fields(model.plan, plan)]
    expect(not wrong, "; ".join(wrong))
    return (
        f"{info['layers']} layers, {info['parameters'] / 1e9:.2f}B parameters, "
        f"largest piece {max(reported_pieces(info).values()) / 2**30:.2f} GiB"
    )


def with_fewer_experts(path: Path, divisor: int) -> Description:
    text = path.read_text(encoding="utf-8")
    count = int(EXPERT_RANGE.findall(text)[0]) + 1
    fewer = count // divisor
    text = EXPERT_RANGE.sub(f"experts.{{0..{fewer - 1}}}", text)
    text = re.sub(rf"(_experts = ){count}\b", rf"\g<1>{fewer}", text)
    per_expert = rf"((?:\bgate\.\w+|experts\.\w+_proj|e_score_correction_bias) +\w+ +\[){count}\b"
    return parse(f"{path.stem}-{fewer}", re.sub(per_expert, rf"\g<1>{fewer}", text))


def has_many_experts(path: Path) -> bool:
    return any(int(last) >= 127 for last in EXPERT_RANGE.findall(path.read_text(encoding="utf-8")))


def cpu_seconds(bored: Program, source: Path) -> float:
    before = os.times()
    bored.model("info", source)
    after = os.times()
    user = after.children_user - before.children_user
    return user + after.children_system - before.children_system


def measure(bored: Program, path: Path, work: Path) -> str:
    """Times `model info` with an eighth, a quarter, half and all of a model's experts."""
    models = [with_fewer_experts(path, divisor) for divisor in (8, 4, 2, 1)]
    counts = [model.tensor_count for model in models]
    times = [cpu_seconds(bored, rebuild(model, work)) for model in models]
    exponent = math.log(times[-1] / max(times[0], 0.01), counts[-1] / counts[0])
    steps = (f"{count:,} tensors {seconds:.2f} s" for count, seconds in zip(counts, times))
    result = f"{', '.join(steps)}; exponent {exponent:.2f}"
    expect(exponent < 1.3, f"slower than linear: {result}")
    return result


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    add = parser.add_argument
    add("bored", type=Path, metavar="BORED")
    add("names", nargs="*", metavar="NAME", help="part of a description's name (default: all)")
    add("--scaling", action="store_true", help="measure how the time grows with the tensors")
    add("--keep", type=Path, metavar="DIR", help="leave the models in this new directory")
    add("--timeout", type=float, default=120, metavar="SECONDS", help="the limit for one command")
    options = parser.parse_intermixed_args()
    if options.keep and options.keep.exists():
        parser.error(f"{options.keep} already exists")
    return options


def select(names: list[str], paths: list[Path]) -> list[Path]:
    chosen = set()
    for name in names or [""]:
        matches = {path for path in paths if name.lower() in str(path.relative_to(CORPUS)).lower()}
        if not matches:
            sys.exit(f"No suitable description in {CORPUS} matches '{name}'.")
        chosen |= matches
    return sorted(chosen)


def run_one(options: argparse.Namespace, path: Path) -> tuple[bool, str]:
    """Returns whether a model has passed, and a line that reports it."""
    start = time.monotonic()
    with tempfile.TemporaryDirectory(prefix="bored-published-") as home:
        bored = Program(options.bored, Path(home), options.timeout)
        work = (options.keep or Path(home)) / path.parent.name
        try:
            has_passed, result = True, (measure if options.scaling else check)(bored, path, work)
        except Failure as error:
            has_passed, result = False, f"FAILED: {error}"
    seconds = time.monotonic() - start
    return has_passed, f"{path.parent.name}/{path.stem}: {result} ({seconds:.1f} s)"


def main() -> int:
    options = arguments()
    paths = list(CORPUS.glob("*/*.txt"))
    if options.scaling:
        paths = list(filter(has_many_experts, paths))
    paths, passes = select(options.names, paths), 0
    workers = 1 if options.scaling else min(MOST_WORKERS, len(os.sched_getaffinity(0)))
    with ProcessPoolExecutor(workers) as pool:
        for has_passed, line in pool.map(partial(run_one, options), paths):
            print(line, flush=True)
            passes += has_passed
    print(f"Published models: {passes} of {len(paths)} passed")
    return 0 if passes == len(paths) else 1


if __name__ == "__main__":
    sys.exit(main())
