"""Writes chats that teach a model to turn a smart-home request into one line of JSON.

usage: python3 Examples/FineTuning/smart_home.py [--count N] [--seed N] > chats.jsonl

Every response has the same four fields:

    {"room":"kitchen","device":"light","action":"set","value":30}

`action` is on, off, open, close, set or status. `value` is null unless the action is set, and
`room` is null if the request names none. No request occurs twice.
"""

import argparse
import json
import random
from dataclasses import dataclass

SYSTEM = "Reply in JSON."
MAXIMUM_COUNT = 20_000

# Each room's name in the response, and what people call it.
ROOMS = {
    "kitchen": ["kitchen"],
    "bedroom": ["bedroom"],
    "bathroom": ["bathroom", "washroom"],
    "lounge": ["lounge", "living room"],
    "office": ["office", "study"],
    "hall": ["hall", "hallway"],
    "garage": ["garage"],
    "basement": ["basement", "cellar"],
    "attic": ["attic", "loft"],
    "nursery": ["nursery", "baby's room"],
}

# In a phrase, {it} is the device with its room, and {value} a setting with its unit.
PHRASES = {
    "on": ["turn on {it}", "switch on {it}", "turn {it} on", "put {it} on", "start {it}"],
    "off": ["turn off {it}", "switch off {it}", "turn {it} off", "shut off {it}", "kill {it}"],
    "open": ["open {it}", "open up {it}", "get {it} open"],
    "close": ["close {it}", "shut {it}", "get {it} closed"],
    "set": ["set {it} to {value}", "put {it} at {value}", "change {it} to {value}"],
    "status": ["check {it}", "check on {it}", "give me the status of {it}"],
}

TONES = ["{}", "{}", "{}.", "please {}", "{}, please", "can you {}?", "could you {}?", "{} now"]


@dataclass(frozen=True)
class Device:
    name: str
    words: tuple[str, ...]
    actions: tuple[str, ...]
    values: range = range(0)
    units: tuple[str, ...] = ("",)
    # Ways to ask for a setting that suit only this device.
    set_phrases: tuple[str, ...] = ()


SWITCHED = ("on", "off", "set", "set", "status")
PERCENT = ("%", " percent")
DEVICES = [
    Device("light", ("light", "lights", "lamp"), SWITCHED, range(5, 100, 5), PERCENT,
           ("dim {it} to {value}", "brighten {it} to {value}")),
    Device("heater", ("heater", "heating", "radiator"), SWITCHED, range(15, 27), (" degrees", ""),
           ("turn {it} up to {value}", "turn {it} down to {value}")),
    Device("fan", ("fan", "ceiling fan"), SWITCHED, range(1, 6),
           set_phrases=("run {it} at speed {value}",)),
    Device("speaker", ("speaker", "music", "radio"), SWITCHED, range(5, 100, 5), PERCENT,
           ("turn {it} up to {value}", "turn {it} down to {value}")),
    Device("tv", ("TV", "television"), ("on", "off", "status")),
    Device("blinds", ("blinds", "shades", "curtains"), ("open", "close", "status")),
    Device("window", ("window", "windows"), ("open", "close", "status")),
]


def example(rng: random.Random) -> tuple[str, str]:
    """Draws a request and its response."""
    device = rng.choice(DEVICES)
    action = rng.choice(device.actions)
    word = rng.choice(device.words)
    room = rng.choice(list(ROOMS)) if rng.random() < 0.9 else None
    it = f"the {word}"
    if room:
        place = rng.choice(ROOMS[room])
        it = rng.choice([f"the {place} {word}", f"the {word} in the {place}"])
    value = rng.choice(device.values) if action == "set" else None
    phrases = PHRASES[action] + (list(device.set_phrases) if action == "set" else [])
    phrase = rng.choice(phrases).format(it=it, value=f"{value}{rng.choice(device.units)}")
    request = rng.choice(TONES).format(phrase)
    if rng.random() < 0.5:
        request = request[0].upper() + request[1:]
    command = {"room": room, "device": device.name, "action": action, "value": value}
    return request, json.dumps(command, separators=(",", ":"))


def main() -> None:
    parser = argparse.ArgumentParser(description="Writes smart-home chats as JSON Lines.")
    parser.add_argument("--count", type=int, default=1000, help="number of chats (default 1000)")
    parser.add_argument("--seed", type=int, default=1, help="random seed (default 1)")
    options = parser.parse_args()
    if not 1 <= options.count <= MAXIMUM_COUNT:
        parser.error(f"--count must be between 1 and {MAXIMUM_COUNT}")
    rng = random.Random(options.seed)
    seen: set[str] = set()
    while len(seen) < options.count:
        request, response = example(rng)
        if request.lower() in seen:
            continue
        seen.add(request.lower())
        turns = [("system", SYSTEM), ("user", request), ("assistant", response)]
        print(json.dumps({"messages": [{"role": role, "content": text} for role, text in turns]}))


if __name__ == "__main__":
    main()
