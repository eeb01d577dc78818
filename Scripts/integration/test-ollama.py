"""Converts a tiny model of each family with the real `ollama create`, and runs the result.

usage: .build/reference-tools/bin/python Scripts/integration/test-ollama.py BORED [NAME...]

Each file must tokenize a text as its original does and give the same tokens or embedding, or be
refused with the expected reason. `make test-ollama` installs what this needs. It also needs root,
because Ollama gets a network namespace that has only loopback.
"""

# mypy: disable-error-code="import-not-found"

import json
import os
import shutil
import sys
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

sys.path[:0] = [str(Path(__file__).resolve().parents[1] / part) for part in ("", "reference")]
from lab import ROOT
from lab.commands import attempt, last_json, output_of, running
from lab.errors import Failure, expect
from lab.isolation import isolated
from lab.waiting import until

Fields = dict[str, Any]
OLLAMA, MODELS = ROOT / ".build/ollama/bin/ollama", ROOT / ".build/reference-models"
TEXT = "Once upon a time, Tom's 12345 cats didn't sleep.\n\nThe end!"
PIECES, PAIRS, WORDS = "random/rand-llama-k/hf", "random/rand-qwen2/hf", "rerankers/bert"


@dataclass
class Case:
    # A reference model's directory, or the model type of one to build from `fields`.
    source: str
    # What the family's published config.json has beyond the source's.
    fields: Fields = field(default_factory=dict)
    tokenizer: str | None = None
    outer: Fields | None = None
    # Whether the RoPE settings get the layout of transformers 4.
    is_legacy: bool = True
    refusal: str | None = None


def random(name: str, **options: Any) -> Case:
    return Case(f"random/rand-{name}/hf", **options)


GEMMA = {"head_dim": 32, "query_pre_attn_scalar": 32, "sliding_window": 8}
TIED = {"tie_word_embeddings": True}
SIGLIP = {"hidden_size": 16, "intermediate_size": 16, "num_hidden_layers": 1, "patch_size": 14,
          "num_attention_heads": 2, "image_size": 28}
YARN = {"rope_type": "yarn", "factor": 8.0, "original_max_position_embeddings": 64}
GLOBAL = {"global_head_dim": 32, "num_global_key_value_heads": 1}
CASES = {
    "llama2": random("llama-k"),
    "llama3": random("llama"),
    "llama-wide-heads": Case("llama", {"head_dim": 32}, PAIRS),
    "llama-transformers5": Case("llama", {}, PAIRS, is_legacy=False, refusal="RoPE base"),
    "llama-tokenizer-json": Case("stories260K/hf", refusal="SentencePiece"),
    "mixtral": Case("mixtral", {"num_local_experts": 4}, PIECES),
    "ministral3": random("ministral3", is_legacy=False),
    "mistral3": random("mistral3", is_legacy=False),
    "gemma": Case("gemma", TIED | {"head_dim": 32}, PIECES),
    "gemma2": Case("gemma2", TIED | GEMMA, PIECES),
    "gemma3": Case("gemma3_text", TIED | GEMMA | {"num_hidden_layers": 6}, PIECES),
    # Ollama knows the larger Gemma 3 models by their layer counts.
    "gemma3-4b": Case("gemma3_text", TIED | GEMMA | {
        "num_hidden_layers": 34, "num_attention_heads": 8, "num_key_value_heads": 4,
        "rope_scaling": {"rope_type": "linear", "factor": 8.0},
    }, PIECES, {"model_type": "gemma3", "vision_config": SIGLIP, "mm_tokens_per_image": 4}),
    **{name: random(name, fields=GLOBAL, is_legacy=False)
       for name in ("gemma4", "gemma4-e", "gemma4-moe")},
    "gemma4-transformers5": random("gemma4", is_legacy=False, refusal="head size"),
    "phi3": Case("phi3", {}, PIECES),
    "phi3-longrope": Case("architectures/phi3-longrope"),
    "qwen2": random("qwen2"),
    "qwen2-transformers5": Case("qwen2", {}, PAIRS, is_legacy=False, refusal="RoPE base"),
    "qwen25vl": Case("qwen2_5_vl_text", {}, PAIRS, {"model_type": "qwen2_5_vl", "vision_config": {
        "depth": 1, "hidden_size": 16, "intermediate_size": 16, "num_heads": 2,
        "out_hidden_size": 64}}),
    "qwen3vl": Case("vision/qwen3vl/hf"),
    "qwen3vlmoe": Case("vision/qwen3vlmoe/hf", {"norm_topk_prob": True}),
    "qwen3next": Case("qwen3_next", {
        "head_dim": 32, "linear_key_head_dim": 16, "linear_value_head_dim": 16, "num_experts": 4,
        "linear_num_key_heads": 2, "linear_num_value_heads": 4, "num_experts_per_tok": 2,
        "moe_intermediate_size": 32, "shared_expert_intermediate_size": 32}, PAIRS),
    "qwen35": random("qwen35", is_legacy=False),
    "qwen35moe": random("qwen35moe", is_legacy=False),
    "olmo3": random("olmo3", fields={"rope_scaling": YARN | {"attention_factor": 1.2}}),
    "gptoss": random("gptoss", fields={"experts_per_token": 2, "initial_context_length": 64}),
    "deepseek3": random("deepseek3", refusal="unsplit attn_kv_b"),
    "glmflash": random("glmflash"),
    "glmocr": Case("vision/glmocr/hf", is_legacy=False),
    "lfm2": random("lfm2"),
    "lfm2vl": Case("lfm2", TIED | {"layer_types": ["conv", "full_attention"] * 2}, PAIRS, {
        "model_type": "lfm2_vl", "vision_config": SIGLIP, "projector_hidden_size": 16}),
    "lfm2moe": Case("architectures/lfm2moe"),
    "nemotron": Case("architectures/nemotron-dense", {
        "n_routed_experts": 0, "moe_intermediate_size": 0}),
    "nemotron-moe": Case("architectures/nemotron-published"),
    "bert": Case("bert", {}, WORDS),
    "nomic": Case(
        "nomic_bert", {"num_key_value_heads": 4, "pad_token_id": 0}, WORDS, refusal="misnamed"),
}


def build(case: Case, tokenizer: Path, target: Path) -> None:
    import reference_families as families
    import transformers
    from sentencepiece.sentencepiece_model_pb2 import ModelProto

    config = json.loads((tokenizer / "config.json").read_text())
    fields = {key: config.get(key) for key in ("vocab_size", "bos_token_id", "eos_token_id")}
    family = families.Family(target.name, case.source, case.fields, outer=case.outer)
    if case.tokenizer == WORDS:
        model = transformers.AutoModel.from_config(transformers.AutoConfig.for_model(
            case.source, **families.COMMON | fields | case.fields))
    else:
        model = families.build(family, fields)
    families.randomize(model, target.name)
    families.save(model, family, target)
    for path in tokenizer.glob("tokenizer*"):
        shutil.copy(path, target)
    if case.source.startswith("gemma"):
        pieces = ModelProto.FromString((target / "tokenizer.model").read_bytes())
        pieces.normalizer_spec.add_dummy_prefix = False
        (target / "tokenizer.model").write_bytes(pieces.SerializeToString())
        (target / "tokenizer.json").unlink()


def write_original(case: Case, target: Path) -> None:
    """Writes a model's directory in the layout in which its family is published."""
    if case.tokenizer:
        build(case, MODELS / case.tokenizer, target)
    else:
        skipped = shutil.ignore_patterns("*.gguf", "reference.json")
        shutil.copytree(MODELS / case.source, target, ignore=skipped)
    config = json.loads((target / "config.json").read_text())
    text = config.get("text_config", config)
    if case.is_legacy and (rope := text.pop("rope_parameters", None)):
        rope = rope.get("full_attention", rope)
        text["rope_theta"] = rope.pop("rope_theta")
        text["partial_rotary_factor"] = rope.pop("partial_rotary_factor", 1.0)
        if rope["rope_type"] != "default":
            text["rope_scaling"] = rope | {"type": rope["rope_type"]}
    text |= case.fields
    # Go's JSON parser rejects Infinity.
    text.pop("time_step_limit", None)
    if config["model_type"] == "qwen2_5_vl":
        config = config.pop("text_config") | config
    if config["model_type"] == "qwen3_vl_moe":
        text.setdefault("num_experts", text.get("num_local_experts"))
    files: Fields = {"config.json": config, "preprocessor_config.json": {}}
    if case.tokenizer == WORDS:
        files["modules.json"] = [{"type": "sentence_transformers.models.Pooling", "path": "."}]
        # `ollama create` uploads no subdirectory.
        config["pooling_mode_mean_tokens"] = True
    if case.source.startswith("architectures/"):
        # Ollama omits an empty list of merges.
        files["tokenizer.json"] = tokenizer = json.loads((target / "tokenizer.json").read_text())
        vocabulary = tokenizer["model"]["vocab"]
        vocabulary["he"], tokenizer["model"]["merges"] = 258, ["h e"]
        vocabulary |= {each["content"]: each["id"] for each in tokenizer["added_tokens"]}
    for name, content in files.items():
        (target / name).write_text(json.dumps(content))


def convert(original: Path) -> Path:
    """Returns the GGUF file that Ollama makes of a directory."""
    (original / "Modelfile").write_text(f"FROM {original}\n")
    output_of(OLLAMA, "create", original.name, "--file", original / "Modelfile")
    store = Path(os.environ["OLLAMA_MODELS"])
    manifest = json.loads(next(store.glob(f"manifests/*/*/{original.name}/latest")).read_text())
    layer = next(each for each in manifest["layers"] if each["mediaType"].endswith(".model"))
    return store / "blobs" / str(layer["digest"]).replace(":", "-")


def results(bored: str, case: Case, model: Path) -> tuple[list[int], list[float]]:
    """Returns a text's tokens and the best token after each of 82 others, and the raw outputs."""
    ids = last_json(output_of(bored, "model", "tokenize", model, "--text", TEXT, "--json"))["ids"]
    if case.tokenizer == WORDS:
        line = last_json(output_of(bored, "embed", model, "--text", TEXT, "--json"))
        return ids, line["embedding"]
    tokens = ",".join(map(str, range(5, 250, 3)))
    line = last_json(output_of(
        bored, "model", "logits", model, "--tokens", tokens, "--all", "--top", "1", "--json"))
    best = [position["top"][0] for position in line["positions"]]
    return ids + [each["id"] for each in best], [each["logit"] for each in best]


def check(bored: str, case: Case, original: Path) -> str:
    write_original(case, original)
    file = convert(original)
    if case.refusal:
        done = attempt(bored, "model", "import", file, "--name", original.name)
        expect(done.returncode and case.refusal in " ".join(done.stderr.split()),
               f"no refusal says {case.refusal!r}: {done.stderr}")
        return f"refused ({case.refusal})"
    (ids, values), (own_ids, own_values) = (results(bored, case, each) for each in (original, file))
    distance = max(abs(a - b) for a, b in zip(values, own_values, strict=True))
    expect(distance < 0.01, f"outputs differ by {distance:.4f}")
    expect(ids == own_ids, f"tokens {own_ids} instead of {ids}")
    return f"the same tokens, and outputs within {distance:.4f}"


def main() -> None:
    bored, failed = os.path.abspath(sys.argv[1]), []
    with isolated(str(OLLAMA), skip_code=77) as work:
        os.environ.update(
            HOME=str(work), BORED_DATA=str(work / "data"), OLLAMA_MODELS=str(work / "ollama"),
            OLLAMA_HOST="127.0.0.1:11434", OLLAMA_NO_CLOUD="1", BORED_THREADS="1",
            OMP_NUM_THREADS="1", HF_HUB_OFFLINE="1", HF_HUB_DISABLE_PROGRESS_BARS="1")
        for name in sys.argv[2:] or CASES:
            # A conversion that fails can end the server.
            with running(OLLAMA, "serve"):
                until("Ollama responds", lambda: not attempt(OLLAMA, "list").returncode)
                try:
                    print(f"{name}: {check(bored, CASES[name], work / name)}")
                except Failure as error:
                    print(f"{name}: FAILED: {error}")
                    failed.append(name)
        expect(not failed, ", ".join(failed))


if __name__ == "__main__":
    main()
