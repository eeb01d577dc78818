"""Reads the descriptions in Tests/Published, whose README defines their format."""

import json
import math
import re
from collections import Counter, defaultdict
from dataclasses import dataclass, field
from decimal import Decimal
from pathlib import Path
from typing import Any, NamedTuple

from family_models import F16, F32, I32, MXFP4, Q4_K, Q5_0, Q6_K, Q8_0, Format
from lab.commands import JSON
from lab.errors import Failure, expect

GGML_TYPES = {
    "F32": F32, "F16": F16, "BF16": Format(30, 1, 2), "I32": I32, "MXFP4": MXFP4,
    "Q4_0": Format(2, 32, 18), "Q4_1": Format(3, 32, 20), "Q5_0": Q5_0, "Q8_0": Q8_0,
    "Q2_K": Format(10, 256, 84), "Q3_K": Format(11, 256, 110), "Q4_K": Q4_K,
    "Q5_K": Format(13, 256, 176), "Q6_K": Q6_K, "IQ1_S": Format(19, 256, 50),
    "IQ2_XXS": Format(16, 256, 66), "IQ2_XS": Format(17, 256, 74), "IQ3_XXS": Format(18, 256, 98),
    "IQ4_NL": Format(20, 32, 18), "IQ4_XS": Format(23, 256, 136), "PQ2_0": Format(142, 128, 34),
}  # fmt: skip
# Bytes per element of the types that only safetensors have.
ELEMENT_SIZES = {"U8": 1, "I8": 1, "F8_E4M3": 1, "F8_E8M0": 1, "I64": 8}
# These types hold two FP4 weights in each element.
PACKED_TYPES = ("U8", "I8")
SCALE_SUFFIXES = (
    ".scale", "_scales", ".weight_scale", ".weight_scale_2", ".weight_scale_inv", ".input_scale",
    "_global_scale", ".k_scale", ".v_scale", "_weight_scale", "_amax", "_scale_denominator",
)  # fmt: skip
# These scales of Gemma 4 and Inkling are learned, and have nothing to do with quantization.
LEARNED_SCALES = (".router.scale", "_clip.scale")
TEXT_PARTS = ("ends", "layers", "joined layers")
PARTS = (*TEXT_PARTS, "mtp", "vision", "unused")
UNITS = {"": 1, "M": 10**6, "B": 10**9, "GB": 10**9, "MiB": 2**20, "GiB": 2**30}


class Typed(NamedTuple):
    """A GGUF value with an explicit type, such as `u16 3`."""

    type: str
    value: Any


class Group(NamedTuple):
    """Tensors of one type and shape. The counts of bytes and parameters are those of each."""

    part: str
    names: list[str]
    type: str
    shape: list[int]

    @property
    def byte_count(self) -> int:
        if ggml := GGML_TYPES.get(self.type):
            return math.prod(self.shape) // ggml.inputs * ggml.size
        return math.prod(self.shape) * ELEMENT_SIZES[self.type]

    @property
    def parameter_count(self) -> int:
        if self.names[0].endswith(SCALE_SUFFIXES) and not self.names[0].endswith(LEARNED_SCALES):
            return 0
        return math.prod(self.shape) * (2 if self.type in PACKED_TYPES else 1)


@dataclass
class Description:
    name: str
    published: JSON = field(default_factory=dict)
    info: JSON = field(default_factory=dict)
    plan: JSON = field(default_factory=dict)
    pieces: JSON = field(default_factory=dict)
    tolerance: JSON = field(default_factory=dict)
    gguf: JSON = field(default_factory=dict)
    json_files: dict[str, JSON] = field(default_factory=lambda: defaultdict(dict))
    groups: list[Group] = field(default_factory=list)

    @property
    def tensor_count(self) -> int:
        return sum(len(group.names) for group in self.groups)

    def parameter_count(self, *parts: str) -> int:
        groups = (group for group in self.groups if group.part in parts)
        return sum(len(group.names) * group.parameter_count for group in groups)


def choices(text: str) -> list[str]:
    """Expands what a pair of braces holds, such as `q,k`, `0..47` or `3..47..4`."""
    found: list[str] = []
    for choice in text.split(","):
        if ".." in choice:
            first, last, *step = map(int, choice.split(".."))
            found += map(str, range(first, last + 1, *step))
        else:
            found.append(choice)
    return found


def expand(pattern: str) -> list[str]:
    names = [""]
    for index, text in enumerate(re.split("[{}]", pattern)):
        endings = choices(text) if index % 2 else [text]
        names = [name + ending for name in names for ending in endings]
    return names


def parse_value(text: str) -> Any:
    if typed := re.fullmatch(r"([uif]\d+) (.*)", text):
        return Typed(typed[1], parse_value(typed[2]))
    if not text.startswith("["):
        return json.loads(text)
    items: list[Any] = []
    for term in re.split(r" \+ (?=\[)", text):
        repeated = re.fullmatch(r"(.*) \* (\d+)", term)
        for item in json.loads(repeated[1]) * int(repeated[2]) if repeated else json.loads(term):
            items += expand(item) if isinstance(item, str) else [item]
    return items


def add_key(model: Description, section: str, line: str) -> None:
    pattern, text = line.split(" = ", 1)
    name, *path = section.split()
    if name.endswith(".json"):
        table = model.json_files[name]
        for key in path:
            table = table.setdefault(key, {})
    else:
        table = {
            "published": model.published, "info": model.info, "plan": model.plan,
            "pieces": model.pieces, "tolerance": model.tolerance, "gguf": model.gguf,
        }[name]  # fmt: skip
        pattern = ".".join([*path, pattern])
    table.update(dict.fromkeys(expand(pattern), parse_value(text)))


def parse(name: str, text: str) -> Description:
    model, section, prefix = Description(name), "", ""
    for line in re.sub(r",\n +", ", ", text).splitlines():
        if not line or line.startswith("#"):
            continue
        try:
            if line.startswith("["):
                section, _, prefix = line.strip("[]").partition(": ")
            elif section in PARTS:
                pattern, kind, shape = line.split(maxsplit=2)
                expect(kind in GGML_TYPES or kind in ELEMENT_SIZES, f"unknown type {kind}")
                names = expand(prefix + pattern)
                model.groups.append(Group(section, names, kind, json.loads(shape)))
            else:
                add_key(model, section, line)
        except (KeyError, ValueError) as error:
            raise Failure(f"cannot read `{line}` in [{section}]: {error}") from None
    return model


def rounds_to(count: int, figure: str) -> bool:
    """Whether a count agrees with every digit of a figure such as `8.03 B` or `4.02 GiB`."""
    digits, _, unit = figure.partition(" ")
    return (Decimal(count) / UNITS[unit]).quantize(Decimal(digits)) == Decimal(digits)


def check_totals(model: Description) -> None:
    """Checks that a description adds up to its published totals, which exposes a wrong shape."""
    totals: Counter[str] = Counter(keys=len(model.gguf), tensors=model.tensor_count)
    totals["parameters"] = model.parameter_count(*PARTS)
    totals["text parameters"] = model.parameter_count(*TEXT_PARTS)
    for group in model.groups:
        totals[f"{group.type} tensors"] += len(group.names)
        totals["bytes"] += len(group.names) * group.byte_count
        totals["elements"] += len(group.names) * math.prod(group.shape)
    for key, figure in model.published.items():
        expect(
            rounds_to(totals[key], str(figure)),
            f"the description has {totals[key]} {key}, but {figure} are published",
        )


def read(path: Path) -> Description:
    model = parse(path.stem, path.read_text(encoding="utf-8"))
    check_totals(model)
    return model
