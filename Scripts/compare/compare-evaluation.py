#!/usr/bin/env python3
"""Scores local tasks with lm-evaluation-harness: by transformers, and by one node and three.

    compare-evaluation.py BORED MODEL_DIRECTORY LM_EVAL

LM_EVAL is the program that `pip install 'lm-eval[api,hf]'` installs. The model should be small,
such as SmolLM2-135M-Instruct. Fails unless each score through the API is within 0.01 of that of
transformers, and the nodes' results are identical. Needs root.
"""

import argparse
import contextlib
import json
import random
import sys
import urllib.request
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
from lab import ROOT
from lab.commands import JSON, attempt, output, output_of, running
from lab.errors import expect
from lab.isolation import isolated
from lab.nodes import QUIET
from lab.waiting import until

NAME, TOLERANCE = "evaluated", 0.01
SERVER, PEER = "127.0.0.1:7900", "127.0.0.1:7901"
Scores = dict[str, float]


def write_tasks(directory: Path) -> list[str]:
    """A task of each kind: multiple choice, generation and perplexity."""
    draws = random.Random(1)
    sums: list[JSON] = []
    for _ in range(100):
        left, right = draws.randint(1, 12), draws.randint(1, 12)
        choices = draws.sample(range(left + right - 1, left + right + 3), 4)
        sums.append({
            "question": f"1 + 1 = 2\n2 + 3 = 5\n{left} + {right} =", "sum": f" {left + right}",
            "choices": list(map(str, choices)), "label": choices.index(left + right),
        })  # fmt: skip
    pages = (ROOT / "docs/how-it-works.md").read_text().split("\n## ")
    tasks: dict[str, tuple[list[JSON], JSON]] = {
        "choice": (sums, {
            "output_type": "multiple_choice", "doc_to_text": "question", "doc_to_target": "label",
            "doc_to_choice": "choices", "metric_list": [{"metric": "acc"}]}),
        "generation": (sums, {
            "output_type": "generate_until", "doc_to_text": "question", "doc_to_target": "sum",
            "generation_kwargs": {"until": ["\n"], "max_gen_toks": 6, "do_sample": False},
            "metric_list": [{"metric": "exact_match"}]}),
        "perplexity": ([{"text": page} for page in pages], {
            "output_type": "loglikelihood_rolling", "doc_to_text": "", "doc_to_target": "text",
            "metric_list": [{"metric": "bits_per_byte"}]}),
    }  # fmt: skip
    directory.mkdir()
    for name, (rows, settings) in tasks.items():
        path = directory / f"{name}.jsonl"
        path.write_text("".join(json.dumps(row) + "\n" for row in rows))
        source = {"dataset_path": "json", "dataset_kwargs": {"data_files": {"test": str(path)}}}
        task = {"task": name, "test_split": "test", **source, **settings}
        (directory / f"{name}.yaml").write_text(json.dumps(task))
    return list(tasks)


def evaluate(command: list[str | Path], results: Path) -> tuple[Scores, list[object]]:
    """Returns the scores, and every response on which they rest."""
    output(attempt(*command, "--log_samples", "--output_path", results, seconds=3_600))
    tasks = json.loads(next(results.glob("*/results*.json")).read_text())["results"]
    scores = {
        f"{task} {metric.removesuffix(',none')}": value for task in sorted(tasks)
        for metric, value in tasks[task].items() if metric.endswith(",none") and "stderr" not in metric
    }  # fmt: skip
    lines = [path.read_text().splitlines() for path in sorted(results.glob("*/samples*.jsonl"))]
    return scores, [json.loads(line)["resps"] for each in lines for line in each]


def chain_length() -> int:
    """The number of nodes that compute a response, or 0 while there is none."""
    body = {"model": NAME, "stream": True, "max_tokens": 1, "messages": [
        {"role": "user", "content": "Hello"}]}  # fmt: skip
    request = urllib.request.Request(
        f"http://{SERVER}/v1/chat/completions", json.dumps(body).encode(),
        {"Content-Type": "application/json"})
    with contextlib.suppress(OSError), urllib.request.urlopen(request) as reply:
        chunks = [json.loads(line[5:]) for line in reply if line.startswith(b"data: {")]
        return len(chunks[-1].get("computed_by", []))
    return 0


def serve(
    bored: Path, model: Path, work: Path, node_count: int, cleanup: contextlib.ExitStack
) -> None:
    def start(*arguments: str | Path) -> None:
        cleanup.enter_context(running(bored, *arguments))

    layer_count = json.loads((model / "config.json").read_text())["num_hidden_layers"]
    for index in range(node_count):
        data = work / f"node{node_count}-{index}"
        output_of(bored, "model", "import", model, "--name", NAME, "--data", data)
        place = ["--listen", "127.0.0.1:0", "--peer", PEER] if index else ["--listen", PEER]
        start(
            "node", "--data", data, "--model", NAME, "--layers", str(-(-layer_count // node_count)),
            "--run", "always", *place, *QUIET)
    start("serve", "--data", work / "client", "--listen", SERVER, "--peer", PEER, "--wait", "60")
    until(f"{node_count} nodes serve the model", lambda: chain_length() == node_count, 300, 1)


def main() -> None:
    parser = argparse.ArgumentParser(usage=__doc__)
    for name in ("bored", "model", "lm_eval"):
        parser.add_argument(name, type=Path)
    options = parser.parse_args()
    with isolated() as work:
        names = ",".join(write_tasks(work / "tasks"))
        offline = ["env", "HF_HUB_OFFLINE=1", f"HF_HOME={work}/hub"]
        common = [*offline, options.lm_eval, "--include_path", work / "tasks", "--tasks", names]
        reference, _ = evaluate([
            *common, "--model", "hf", "--device", "cpu", "--batch_size", "8",
            "--model_args", f"pretrained={options.model},dtype=float32"], work / "transformers")
        served = []
        for count in (1, 3):
            with contextlib.ExitStack() as cleanup:
                serve(options.bored, options.model, work, count, cleanup)
                arguments = f"base_url=http://{SERVER}/v1/completions,model={NAME}"
                served.append(evaluate([
                    *common, "--model", "local-completions", "--batch_size", "8",
                    "--model_args", f"{arguments},tokenizer={options.model}"], work / str(count)))
        print(f"{'':28}{'transformers':>14}{'one node':>14}{'three nodes':>14}")
        for name, score in reference.items():
            print(f"{name:28}{score:14.5f}" + "".join(f"{each[name]:14.5f}" for each, _ in served))
        expect(served[0] == served[1], "one node and three differ")
        worst = max(abs(served[0][0][name] - score) for name, score in reference.items())
        expect(round(worst, 9) <= TOLERANCE, f"a score differs from that of transformers by {worst}")
        print(f"All {len(served[0][1])} results are identical on one node and on three.")


if __name__ == "__main__":
    main()
