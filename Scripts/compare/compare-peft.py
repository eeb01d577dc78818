#!/usr/bin/env python3
"""Compares `bored train` with PEFT on one core: gradients, learning, speed and memory.

Run it with the Python of `make reference-models`. DIRECTORY has a Llama in Hugging Face's format,
such as SmolLM2-135M-Instruct.
"""

# mypy: disable-error-code="import-not-found"

import argparse
import json
import random
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import Any

import peft
import torch
import transformers

ROOT = Path(__file__).resolve().parents[2]
TOOLS = Path(sys.executable).parent.parent
sys.path += [str(ROOT / "Training"), str(ROOT / "Scripts/reference")]
sys.path += [str(TOOLS / "llama.cpp"), str(TOOLS / "llama.cpp/gguf-py")]
TARGETS = ["q_proj", "k_proj", "v_proj", "o_proj", "gate_proj", "up_proj", "down_proj"]
RATE, SEED, MASK = 5e-4, 7, (1 << 64) - 1
# Token IDs, and the position of the first target.
Example = tuple[list[int], int]


class Random:
    """The generator from which `bored train` draws its initial adapter and its order."""

    def __init__(self, stream: int) -> None:
        self.state = SEED
        self.state = (self.next() + stream) & MASK
        self.state = self.next()

    def next(self) -> int:
        z = self.state = (self.state + 0x9E3779B97F4A7C15) & MASK
        z = (z ^ z >> 30) * 0xBF58476D1CE4E5B9 & MASK
        z = (z ^ z >> 27) * 0x94D049BB133111EB & MASK
        return z ^ z >> 31

    def permutation(self, count: int) -> list[int]:
        order = list(range(count))
        for index in reversed(range(count)):
            other = self.next() * (index + 1) >> 64
            order[index], order[other] = order[other], order[index]
        return order


def chats(count: int) -> list[list[dict[str, str]]]:
    """Requests for stories, answered with the first 30 words of generated ones."""
    import stories

    chance, result = random.Random(1), []
    for _ in range(count):
        plot = chance.choice(sorted(stories.PLOTS))
        story = " ".join(stories.tell(chance, stories.cast(chance), plot).split()[:30])
        turns = [("system", "Be brief."), ("user", f"Begin a story: {plot}"), ("assistant", story)]
        result.append([{"role": role, "content": content} for role, content in turns])
    return result


def tokenized(tokenizer: Any, chat: list[dict[str, str]]) -> Example:
    prompt = tokenizer.apply_chat_template(chat[:-1], tokenize=False, add_generation_prompt=True)
    whole = tokenizer.apply_chat_template(chat, tokenize=False).rstrip()
    return tokenizer.encode(whole), len(tokenizer.encode(prompt))


def load(directory: Path, dtype: Any = torch.float32) -> Any:
    return transformers.AutoModelForCausalLM.from_pretrained(directory, dtype=dtype)


def adapted(model: Any) -> Any:
    return peft.get_peft_model(model, peft.LoraConfig(r=8, lora_alpha=16, target_modules=TARGETS))


def matrices(model: Any) -> list[tuple[str, Any]]:
    """The adapter's matrices, in the order of our checkpoints."""
    return [
        (f"{target}.{part}", getattr(module, part)["default"].weight)
        for layer in model.base_model.model.model.layers for target in TARGETS
        for name, module in layer.named_modules() if name.endswith(target)
        for part in ("lora_A", "lora_B")]


def mean_loss(model: Any, batch: list[Example]) -> Any:
    width = max(len(ids) for ids, _ in batch)
    tokens = torch.tensor([ids + [0] * (width - len(ids)) for ids, _ in batch])
    labels = torch.tensor(
        [[-100] * first + ids[first:] + [-100] * (width - len(ids)) for ids, first in batch])
    return model(input_ids=tokens, labels=labels, use_cache=False).loss


def measured(command: list[str]) -> tuple[list[Any], float]:
    """Runs a command, and returns its JSON lines and its peak resident memory in MB."""
    # A child's peak starts at its parent's size, so a small process goes in between.
    script = ("import resource, subprocess, sys; subprocess.run(sys.argv[1:], check=True); "
              "print(resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss * 1.024e-3)")
    run = subprocess.run(
        [sys.executable, "-c", script, *command], capture_output=True, text=True, check=False)
    if run.returncode != 0:
        sys.exit(run.stderr)
    *lines, peak = map(json.loads, run.stdout.splitlines())
    return lines, float(peak)


class Bored:
    def __init__(self, program: str, folder: Path) -> None:
        self.program, self.folder = program, folder

    def add(self, model: Path, name: str) -> None:
        command = [self.program, "model", "import", str(model), "--name", name]
        subprocess.run([*command, "--data", self.folder / "data"], capture_output=True, check=True)

    def train(self, model: str, records: list[Any], *options: str) -> tuple[Path, list[Any], float]:
        output = Path(tempfile.mkdtemp(dir=self.folder))
        (output / "in.jsonl").write_text("\n".join(map(json.dumps, records)))
        return output, *measured([
            self.program, "train", model, "--examples", str(output / "in.jsonl"), "--alone",
            "--output", str(output), "--data", str(self.folder / "data"), "--threads", "1",
            "--seed", str(SEED), "--learning-rate", str(RATE), "--json", *options])


def compare_gradients(bored: Bored, directory: Path, name: str) -> None:
    """Compares the second step's gradient, because in the first, B is zero and so is A's gradient.

    Ours comes from the change of AdamW's first moment between two checkpoints.
    """
    own, tokenizer = chats(4), transformers.AutoTokenizer.from_pretrained(directory)
    records = [{"messages": chat} for chat in own]
    runs = [bored.train(name, records, "--steps", steps)[0] for steps in "12"]
    model = peft.PeftModel.from_pretrained(load(directory), runs[0], is_trainable=True)
    mean_loss(model, [tokenized(tokenizer, chat) for chat in own]).backward()
    theirs = []
    for part, matrix in matrices(model):
        rows = matrix.grad
        if part in ("q_proj.lora_B", "k_proj.lora_B"):
            # A stored Llama has the two halves of each head interleaved.
            rows = rows.view(-1, 2, model.config.head_dim // 2, 8).transpose(1, 2)
        theirs.append(rows.flatten().double())
    sizes = [len(part) for part in theirs]
    size = 4 * sum(sizes)
    first, second = [
        torch.frombuffer(
            bytearray((run / "checkpoint").read_bytes()[-32 - 2 * size:-32 - size]),
            dtype=torch.float32).double() for run in runs]
    ours = second - 0.9 * first
    cosines = [torch.cosine_similarity(a, b, 0, 0) for a, b in zip(ours.split(sizes), theirs)]
    whole = torch.cosine_similarity(ours, torch.cat(theirs), 0, 0)
    print(f"{name}: the gradients' cosine is {whole:.6f}; the worst matrix has {min(cosines):.4f}")


def compare_learning(bored: Bored, directory: Path, step_count: int) -> None:
    """Trains both from the same initial adapter, with the same batches and learning rates."""
    own, tokenizer = chats(2 * step_count + 32), transformers.AutoTokenizer.from_pretrained(directory)
    _, lines, _ = bored.train(
        "F16", [{"messages": chat} for chat in own], "--steps", str(step_count), "--batch-size",
        "2", "--tasks", "1", "--held-out", "32")
    examples = [tokenized(tokenizer, chat) for chat in own]
    held_out = sorted(Random(1).permutation(len(examples))[:32])
    training = [example for index, example in enumerate(examples) if index not in held_out]
    model, generator = adapted(load(directory)), Random(0)
    for part, matrix in matrices(model):
        if part.endswith("A"):
            draws = [((generator.next() >> 40) ^ 1 << 23) - (1 << 23) for _ in range(matrix.numel())]
            matrix.data = torch.tensor(draws).view(matrix.shape) / 2**23 / matrix.shape[1] ** 0.5
    parameters = [matrix for _, matrix in matrices(model)]
    optimizer, warmup = torch.optim.AdamW(parameters), (step_count + 19) // 20
    order = Random(2).permutation(len(training))
    for step in range(step_count):
        share = min((step + 1) / warmup, (step_count - step) / (step_count - warmup + 1))
        optimizer.param_groups[0]["lr"] = RATE * share
        optimizer.zero_grad()
        mean_loss(model, [training[index] for index in order[2 * step:2 * step + 2]]).backward()
        torch.nn.utils.clip_grad_norm_(parameters, 1.0)
        optimizer.step()
    with torch.no_grad():
        theirs = float(mean_loss(model, [examples[index] for index in held_out]))
    before, ours = lines[0]["heldOutLoss"], lines[-1]["heldOutLoss"]
    print(f"held-out loss: {before:.4f} at first, then {ours:.4f} against PEFT's {theirs:.4f}")


def time_peft(directory: Path, dtype: str, together: int) -> None:
    """Prints PEFT's tokens per second for batches of four sequences of 256 tokens."""
    model = adapted(load(directory, getattr(torch, dtype)))
    optimizer = torch.optim.AdamW([matrix for _, matrix in matrices(model)], fused=True)
    ends = []
    for _ in range(3):
        optimizer.zero_grad()
        for _ in range(4 // together):
            mean_loss(model, [(torch.randint(1000, (256,)).tolist(), 1)] * together).backward()
        optimizer.step()
        ends.append(time.monotonic())
    print(2 * 4 * 256 / (ends[2] - ends[0]))


def compare_speed(bored: Bored, directory: Path, names: list[str]) -> None:
    """Times the two steps after the first, with the loss on all tokens."""
    text = " ".join(chat[-1]["content"] for chat in chats(400))
    for name in names:
        _, lines, peak = bored.train(
            name, [{"text": text}], "--steps", "3", "--batch-size", "4", "--tasks", "1",
            "--max-length", "256", "--held-out", "0")
        rate = sum(line["tokenCount"] for line in lines[1:3]) / (
            lines[2]["seconds"] - lines[0]["seconds"])
        print(f"bored, {name}: {rate:.0f} tokens/s in {peak:.0f} MB", flush=True)
    for dtype, together in [("float32", 1), ("float32", 4), ("bfloat16", 1)]:
        (rate,), peak = measured(
            [sys.executable, __file__, "-", str(directory), "--time", dtype, str(together)])
        print(f"PEFT, {dtype}, {together} at once: {rate:.0f} tokens/s in {peak:.0f} MB", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("bored")
    parser.add_argument("directory", type=Path)
    parser.add_argument("--only", choices=["gradients", "learning", "speed"])
    parser.add_argument("--steps", type=int, default=200)
    parser.add_argument("--time", nargs=2, help=argparse.SUPPRESS)
    arguments = parser.parse_args()
    torch.set_num_threads(1)
    transformers.logging.disable_progress_bar()
    if arguments.time:
        return time_peft(arguments.directory, arguments.time[0], int(arguments.time[1]))
    with tempfile.TemporaryDirectory() as name:
        bored = Bored(arguments.bored, Path(name))
        bored.add(arguments.directory, "F16")
        if arguments.only != "learning":
            import reference_llama_cpp as llama_cpp

            llama_cpp.convert(arguments.directory, Path(name, "f16.gguf"), pre_tokenizer="smollm")
            llama_cpp.quantize(Path(name, "f16.gguf"), Path(name, "q8.gguf"), "Q8_0")
            bored.add(Path(name, "q8.gguf"), "Q8_0")
        if arguments.only in (None, "gradients"):
            for model in ("F16", "Q8_0"):
                compare_gradients(bored, arguments.directory, model)
        if arguments.only in (None, "learning"):
            compare_learning(bored, arguments.directory, arguments.steps)
        if arguments.only in (None, "speed"):
            compare_speed(bored, arguments.directory, ["F16", "Q8_0"])


if __name__ == "__main__":
    main()
