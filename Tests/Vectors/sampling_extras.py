"""Writes sampling_extras.json: draws with a penalty window, a minimum length, DRY and XTC.

They follow docs/specs/arithmetic.md, with nothing of BoredMesh. Given the libllama.so of
`make reference-models`, this also checks that llama.cpp's samplers agree with each greedy draw:

    sampling_extras.py [LIBLLAMA] > sampling_extras.json

Token n has the text of the n-th letter, and the stop token is 0.
"""

import contextlib
import ctypes
import importlib
import io
import json
import math
import sys
from typing import Any

with contextlib.redirect_stdout(io.StringIO()):
    plain: Any = importlib.import_module("sampling")

Case = dict[str, Any]
TOKEN_COUNT = 12


def dry(logits: list[float], case: Case) -> None:
    ids = case["ids"][-case["dryWindow"] :]
    text = "".join(chr(97 + token) for token in ids)
    ends = [text.rfind(each) + len(each) for each in case["breakers"] if each in text]
    limit = len(ids) - max(ends, default=0)
    lengths: dict[int, int] = {}
    for place in range(1, len(ids)):
        count = 0
        while count < min(place, limit) and ids[place - 1 - count] == ids[-1 - count]:
            count += 1
        lengths[ids[place]] = max(count, lengths.get(ids[place], 0))
    for token, length in lengths.items():
        if length >= case["allowed"] and chr(97 + token) not in case["breakers"]:
            exponent = min(64, (length - case["allowed"]) * plain.logarithm(case["base"]))
            penalty = plain.single(case["multiplier"] / plain.exponential(-exponent))
            logits[token] = plain.single(logits[token] - penalty)


def without_top_choices(logits: list[float], case: Case) -> list[float]:
    ranked = sorted(range(TOKEN_COUNT), key=lambda token: (-logits[token], token))
    ranked = ranked[: case["topK"] or None]
    weights = {token: plain.exponential(logits[token] - logits[ranked[0]]) for token in ranked}
    total = limit = 0.0
    for token in sorted(ranked):
        total += weights[token]
    nucleus: list[int] = []
    for token in ranked:
        if weights[token] < case["minP"] or (case["topP"] < 1 and limit >= case["topP"] * total):
            break
        limit += weights[token]
        nucleus.append(token)
    least = case["threshold"] * (total if case["topP"] == 1 and case["minP"] == 0 else limit)
    likely = [rank for rank, token in enumerate(nucleus) if 0 < weights[token] >= least]
    kept = nucleus[max(likely, default=0) :]
    return [logit if token in kept else -math.inf for token, logit in enumerate(logits)]


def draw(case: Case, position: int) -> int:
    ids = case["ids"]
    start = max(0, len(ids) - case["window"])
    penalties = case["repetition"], case["frequency"], case["presence"]
    logits = plain.changed(
        case["logits"], [], *penalties, ids[start:], max(0, case["promptCount"] - start))
    if case["multiplier"]:
        dry(logits, case)
    if len(ids) - case["promptCount"] < case["minimum"]:
        logits[0] = -math.inf
    top_p, min_p = case["topP"], case["minP"]
    if (plain.word(case["seed"] ^ 0x5854435854435854, position) >> 11) * 2.0**-53 < case["xtc"]:
        logits, top_p, min_p = without_top_choices(logits, case), 1, 0
    settings = case["temperature"], case["topK"], top_p, case["seed"], position, min_p
    return int(plain.draw(logits, *settings))


def make_case(number: int) -> Case:
    draws = (plain.word(7_000 + number, index) >> 20 for index in range(1_000))

    def pick(*values: Any) -> Any:
        return values[next(draws) % len(values)]

    # Copies of earlier passages give DRY something to find.
    ids = [next(draws) % TOKEN_COUNT for _ in range(5)]
    while len(ids) < 30:
        start = next(draws) % len(ids)
        ids += [next(draws) % TOKEN_COUNT, *ids[start : start + next(draws) % 7]]
    is_greedy = number % 2 == 0
    return {
        "seed": number, "ids": ids, "promptCount": 0 if is_greedy else pick(0, 12, 28),
        "logits": [(next(draws) % 4096 - 2048) / 1024 for _ in range(TOKEN_COUNT)],
        "temperature": 0 if is_greedy else pick(0.5, 1, 1.5),
        "topK": pick(0, 0, 5), "topP": pick(1, 0.875), "minP": pick(0, 0.125),
        "repetition": pick(1, 1.5), "frequency": pick(0, 0.25), "presence": pick(0, 0.5),
        "window": pick(3, 8, 100), "minimum": 0 if is_greedy else pick(0, 10, 40),
        "multiplier": pick(0, 0.75, 2), "base": pick(1, 1.75), "allowed": pick(1, 2, 3),
        "dryWindow": pick(16, 64), "breakers": [] if is_greedy else pick([], ["c"], ["ab", "e", "fg"]),
        "xtc": pick(0, 1) if is_greedy else pick(0, 0.5, 1), "threshold": pick(0.0625, 0.125, 0.25),
    }  # fmt: skip


class Candidate(ctypes.Structure):
    _fields_ = (("id", ctypes.c_int32), ("logit", ctypes.c_float), ("p", ctypes.c_float))


class Candidates(ctypes.Structure):
    _fields_ = (
        ("data", ctypes.POINTER(Candidate)), ("size", ctypes.c_size_t),
        ("selected", ctypes.c_int64), ("sorted", ctypes.c_bool),
    )  # fmt: skip


def llama_cpp(library: ctypes.CDLL, case: Case) -> int:
    real, size = ctypes.c_float, ctypes.c_size_t
    penalties = [real(case[name]) for name in ("repetition", "frequency", "presence")]
    repeats = real(case["multiplier"]), real(case["base"]), case["allowed"], case["dryWindow"]
    samplers = {
        "penalties": (case["window"], *penalties),
        "dry": (None, 1024, *repeats, None, size(0)),
        "top_k": (case["topK"],),
        "top_p": (real(case["topP"]), size(0)),
        "min_p": (real(case["minP"]), size(0)),
        "xtc": (real(case["xtc"]), real(case["threshold"]), size(0), 1),
        "greedy": (),
    }
    data = (Candidate * TOKEN_COUNT)(*(Candidate(*pair, 0) for pair in enumerate(case["logits"])))
    candidates = Candidates(data, TOKEN_COUNT, -1, False)
    for name, arguments in samplers.items():
        create = getattr(library, "llama_sampler_init_" + name)
        create.restype = ctypes.c_void_p
        sampler = ctypes.c_void_p(create(*arguments))
        for token in case["ids"]:
            library.llama_sampler_accept(sampler, token)
        library.llama_sampler_apply(sampler, ctypes.byref(candidates))
    return int(candidates.data[candidates.selected].id)


def main() -> None:
    cases = [make_case(number) for number in range(200)]
    for case in cases:
        case["chosen"] = [draw(case, position) for position in range(6)]
        if sys.argv[1:] and case["temperature"] == 0:
            theirs = llama_cpp(ctypes.CDLL(sys.argv[1]), case)
            assert theirs == case["chosen"][0], f"llama.cpp selects {theirs} in {case}"
    print("[\n" + ",\n".join(json.dumps(case, separators=(",", ":")) for case in cases) + "\n]")


if __name__ == "__main__":
    main()
