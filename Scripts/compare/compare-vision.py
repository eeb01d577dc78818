#!/usr/bin/env python3
"""Compares bored with transformers and llama.cpp on a real SmolVLM model.

usage: compare-vision.py BORED MODEL [--llama LLAMA_MTMD_CLI GGUF_DIRECTORY] [--parts LIST]

  tokens  Ten pictures get the greedy tokens of transformers, alone and over three nodes of which one
          is killed during the response.
  speed   The CPU time to the first token of a prompt with a picture, in bored and in llama-mtmd-cli.
  again   The time to the first token of a second question, with and without a picture in the chat.

MODEL is the directory of HuggingFaceTB/SmolVLM-256M-Instruct. Run this with the Python in
.build/reference-tools. It exits with code 1 if any tokens differ.
"""
# mypy: disable-error-code="import-not-found"

import argparse
import base64
import contextlib
import json
import random
import resource
import socket
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from PIL import Image, ImageDraw, ImageOps

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
from lab.commands import Process, running

QUESTION = "Describe this image."
TOKEN_COUNT = 20
# Each picture's file name and size, and the most tiles along its longer side. The default is 4.
PICTURES = [
    ("sign.png", (640, 160), 4), ("wide.jpg", (800, 300), 2), ("square.png", (300, 300), 1),
    ("tall.jpg", (200, 700), 1), ("photo.webp", (640, 480), 1), ("gray.png", (400, 250), 1),
    ("turned.jpg", (500, 320), 1), ("clear.png", (256, 256), 1), ("cmyk.jpg", (360, 240), 1),
    ("icon.png", (48, 48), 1),
]  # fmt: skip


@dataclass
class Bored:
    """The program, with a data directory that holds the model."""

    path: str
    folder: Path

    def command(self, *words: str, data: str = "client") -> list[str]:
        return [self.path, *words, "--data", str(self.folder / data)]

    def prompt(self, *options: str) -> list[str]:
        settings = ["--model", "vision", "--temperature", "0", "--draft", "none", "--json"]
        return self.command("prompt", QUESTION, *settings, *options)


def draw(path: Path, size: tuple[int, int]) -> None:
    """Saves a picture with a few shapes and a word."""
    chance = random.Random(path.name)
    picture = Image.new("RGBA", size, (0, 0, 0, 0) if path.stem == "clear" else "ivory")
    pen, side = ImageDraw.Draw(picture), min(size) // 3
    for color in chance.sample(["red", "green", "blue", "orange", "purple"], 3):
        left, top = (chance.randrange(length - side) for length in size)
        chance.choice([pen.ellipse, pen.rectangle])((left, top, left + side, top + side), color)
    pen.text((8, 4), f"{path.stem.upper()} {chance.randrange(100)}", "black", font_size=side / 2)
    exif = Image.Exif()
    exif[0x0112] = 6 if path.stem == "turned" else 1
    mode = {"gray": "L", "clear": "RGBA", "cmyk": "CMYK"}.get(path.stem, "RGB")
    picture.convert(mode).save(path, exif=exif, progressive=path.stem == "tall")


def expected_tokens(model: str, folder: Path) -> Iterator[tuple[Path, int, list[int]]]:
    """Yields each picture, its number of image tokens, and transformers' response to it."""
    import torch
    import transformers

    processor = transformers.AutoProcessor.from_pretrained(model)
    network = transformers.AutoModelForImageTextToText.from_pretrained(model, dtype=torch.float32)
    content = [{"type": "image"}, {"type": "text", "text": QUESTION}]
    chat = [{"role": "user", "content": content}]
    text = processor.apply_chat_template(chat, add_generation_prompt=True)
    for name, _, tile_count in PICTURES:
        picture = ImageOps.exif_transpose(Image.open(folder / name))
        size = {"longest_edge": 512 * tile_count}
        inputs = processor(text=text, images=[picture], size=size, return_tensors="pt")
        output = network.generate(**inputs, max_new_tokens=TOKEN_COUNT, do_sample=False)
        ids = output[0, inputs["input_ids"].shape[1] :].tolist()
        count = int((inputs["input_ids"] == network.config.image_token_id).sum())
        yield folder / name, count, [i for i in ids if i != network.generation_config.eos_token_id]


def free_address() -> str:
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return f"127.0.0.1:{probe.getsockname()[1]}"


def mesh_answer(bored: Bored, options: list[str]) -> Any:
    """Asks three nodes, and kills one after the third token. The others take over its layers."""
    addresses = [free_address() for _ in range(3)]
    with contextlib.ExitStack() as stack:
        nodes = []
        for number, address in enumerate(addresses):
            words = ["node", "--listen", address, "--model", "vision", "--layers", "15"]
            words += ["--run", "always", "--swarm", "vision", "--threads", "1"]
            words += ["--no-local-discovery", "--no-port-mapping"]
            words += ["--peer", addresses[0]] if number else []
            nodes.append(stack.enter_context(running(*bored.command(*words, data=f"{number}"))))
        way = ["--peer", addresses[0], "--swarm", "vision", "--no-local-discovery", "--wait", "300"]
        client = subprocess.Popen(
            bored.prompt(*options, *way, "--check", "none"),
            stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True,
        )  # fmt: skip
        assert client.stdout
        line = "{}"
        for number, line in enumerate(client.stdout):
            if number == 2:
                max(nodes, key=cpu_ticks).kill()
        client.wait()
        return json.loads(line)


def cpu_ticks(process: Process) -> int:
    return int(Path(f"/proc/{process.pid}/stat").read_text().rsplit(")", 1)[1].split()[11])


def compare_tokens(bored: Bored, model: str) -> bool:
    for data in "012":
        command = bored.command("model", "import", model, "--name", "vision", data=data)
        subprocess.run(command, capture_output=True, check=True)
    are_equal = True
    for path, count, expected in expected_tokens(model, bored.folder):
        options = ["--image", str(path), "--image-tokens", str(count)]
        options += ["--max-tokens", str(TOKEN_COUNT)]
        run = subprocess.run(bored.prompt(*options, "--alone"), capture_output=True, check=True)
        alone, spread = json.loads(run.stdout.splitlines()[-1]), mesh_answer(bored, options)
        verdicts = [answer.get("ids") == expected for answer in (alone, spread)]
        failovers = spread.get("stats", {}).get("mended")
        print(f"{path.name}: equal alone, on the mesh: {verdicts}; {failovers} failovers; "
              f"{alone['text']!r}", flush=True)  # fmt: skip
        are_equal &= all(verdicts)
    return are_equal


def cpu_seconds(command: list[str]) -> float:
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    subprocess.run(command, capture_output=True, check=True)
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime


def compare_speed(bored: Bored, llama: str, folder: str) -> None:
    """Both programs cut the picture into four tiles and an overview."""
    picture = str(bored.folder / "sign.png")
    ours = bored.prompt("--image", picture, "--alone", "--threads", "1", "--max-tokens", "1")
    theirs = [llama, "-m", f"{folder}/model.gguf", "--mmproj", f"{folder}/mmproj-model.gguf"]
    theirs += ["--image", picture, "-p", QUESTION, "-n", "1", "-t", "1", "--no-warmup"]
    for _ in range(2):
        own, other = cpu_seconds(ours), cpu_seconds(theirs)
        print(f"bored {own:.1f} s, llama.cpp {other:.1f} s: {other / own:.2f}", flush=True)


def second_turn_seconds(address: str, first: list[Any]) -> float:
    """Asks two questions in one chat, and returns how long the second one's first token takes."""
    messages: list[Any] = [{"role": "user", "content": first}]
    for _ in range(2):
        body = json.dumps({"model": "vision", "messages": messages, "max_tokens": 1}).encode()
        headers = {"Content-Type": "application/json"}
        request = urllib.request.Request(f"http://{address}/v1/chat/completions", body, headers)
        start = time.monotonic()
        with urllib.request.urlopen(request, timeout=600) as response:
            messages.append(json.load(response)["choices"][0]["message"])
        messages.append({"role": "user", "content": "Which colors are there?"})
    return time.monotonic() - start


def compare_turns(bored: Bored) -> None:
    address = free_address()
    data = base64.b64encode((bored.folder / "square.png").read_bytes()).decode()
    image = {"type": "image_url", "image_url": {"url": f"data:image/png;base64,{data}"}}
    text = {"type": "text", "text": QUESTION}
    # The text-only chat has a word for each of the picture's 67 tokens.
    filler = {"type": "text", "text": " word" * 67}
    with running(*bored.command("serve", "--alone", "--listen", address, "--image-tokens", "64")):
        time.sleep(3)
        times = [1000 * second_turn_seconds(address, [part, text]) for part in (image, filler)]
    print(f"second question: {times[0]:.0f} ms with a picture, {times[1]:.0f} ms without")


def main() -> int:
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("bored")
    parser.add_argument("model")
    parser.add_argument("--llama", nargs=2)
    parser.add_argument("--parts", default="tokens,speed,again")
    arguments = parser.parse_args()
    parts = arguments.parts.split(",")
    with tempfile.TemporaryDirectory() as folder:
        bored = Bored(arguments.bored, Path(folder))
        for name, size, _ in PICTURES:
            draw(bored.folder / name, size)
        command = bored.command("model", "import", arguments.model, "--name", "vision")
        subprocess.run(command, capture_output=True, check=True)
        if "speed" in parts and arguments.llama:
            compare_speed(bored, *arguments.llama)
        if "again" in parts:
            compare_turns(bored)
        return 1 if "tokens" in parts and not compare_tokens(bored, arguments.model) else 0


if __name__ == "__main__":
    sys.exit(main())
