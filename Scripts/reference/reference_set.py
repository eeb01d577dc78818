"""Writes the reference set. Scripts/reference/reference-models.sh installs the tools and runs this.

usage: reference_set.py DIRECTORY

    random/NAME    a model of each family, as a Hugging Face directory and as GGUF files
    stories260K    a model trained here, in five GGUF types and as a Hugging Face directory
    vocabs         five published vocabularies with llama.cpp's test vectors
    reference      the results of transformers, tokenizers, SentencePiece, llama.cpp and gguf-py
    architectures  the models of reference_models.py, each with its results
    rerankers      the models of reference_rerankers.py, each with its results
    vision         the models of reference_vision.py, each with its results
    drafters       the models of reference_drafters.py, each with its results
    folded         two of the random models, with a Hadamard transform folded in
    gradients      PEFT's gradients for some of the models above
"""

# mypy: disable-error-code="import-not-found"

import copy
import json
import random
import subprocess
import sys
from pathlib import Path
from typing import Any

import reference_adapters as adapters
import reference_deepseek41 as deepseek41
import reference_drafters as drafters
import reference_families as families
import reference_folded as folded
import reference_gradients as gradients
import reference_llama_cpp as llama_cpp
import reference_rerankers as rerankers
import reference_tokenizers as vocabularies
import reference_vision as vision
import torch
import transformers

REPOSITORY = Path(__file__).resolve().parents[2]
# The trained model learns this story by heart. A test of stop strings expects its beginning.
STORY = (
    "Once upon a time, there was a little girl named Lily. She loved to play outside in the park. "
    "One day she found a red kite under a tree, and she ran home to show it to her brother.")
# The second prompt is longer than every sliding window and than some original context lengths.
PROMPTS = [
    "It's 20481 steps: go!!\n\nOnce",
    ("Long ago, a brave fox named Finn lived in the forest. Every day, Finn walked to the river, "
     "counted 365 stones, and asked the old owl why the water never stopped. One morning"),
]
CHATS = [
    [("user", "Name a color.")],
    [("system", " Be brief. "), ("user", "¿Qué hora es?\n")],
    [("user", "2 + 2?"), ("assistant", "4"), ("user", "And twice that? 🙂")],
]
# The models of reference_models.py that are also compared as GGUF files. Many of the others have
# settings that llama.cpp's converter drops or refuses.
CONVERTED_ARCHITECTURES = [
    "bert", "deepseek32", "gemma2", "gemma3", "gemma3-encoder", "gemma3-linear", "glm5",
    "llama-bias", "llama-linear", "llama-llama3", "llama-plain", "llama-yarn", "llama-yarn-betas",
    "mistral-full", "mixtral", "modernbert", "phi2", "phi3", "phi3-longrope", "phi3-partial",
    "phi3-window", "qwen2", "qwen2-yarn", "qwen3", "qwen3-bias", "qwen3moe", "roberta",
    "xlm-roberta", "deepseek32-sparse", "glm5-sparse", "glm52", "qwen4exp", "nemotron-dense",
    "nemotron-published", "nemotron-nvfp4", "granite3-experts", "granite4-hybrid",
    "granite4-experts", "glm53-published", "deepseek4-published", "lfm2moe", "minimax3-published",
    "lfm3", "glm4", "inkling2", "inkling2-loop",
]


def write_json(path: Path, value: Any) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(json.dumps(value))


def logits(model: Any, ids: list[int]) -> Any:
    """Computes the logits at every position, without a KV cache."""
    return model(input_ids=torch.tensor([ids]), use_cache=False).logits[0]


def prompt_results(model: Any, tokenizer: Any, prompt: str, step_count: int) -> dict[str, Any]:
    """Computes a prompt's logits and its greedy continuation, which does not end at EOS."""
    ids = tokenizer.encode(prompt).ids
    rows = logits(model, ids)
    greedy: list[int] = []
    safe_step_count = step_count
    for step in range(step_count):
        best = logits(model, ids + greedy)[-1].topk(2)
        if best.values[0] - best.values[1] < 0.01:
            safe_step_count = min(safe_step_count, step)
        greedy.append(int(best.indices[0]))
    top = rows[:8].topk(5)
    return {
        "prompt": prompt, "add_special_tokens": True, "prompt_ids": ids, "greedy_ids": greedy,
        "full_text": tokenizer.decode(ids + greedy),
        "steps_before_first_margin_below_0_01": safe_step_count,
        "top5_first_positions": torch.stack([top.indices, top.values], dim=-1).tolist(),
        "last_prompt_position_logits": rows[-1].tolist(),
    }


def results(
    model: Any, tokenizer: Any, prompts: list[str], step_count: int = 64
) -> dict[str, Any]:
    """Computes the results of each prompt, and the perplexity of the last one."""
    ids = tokenizer.encode(prompts[-1]).ids
    losses = torch.nn.functional.cross_entropy(
        logits(model, ids)[:-1].double(), torch.tensor(ids[1:]), reduction="none")
    return {
        "cases": [prompt_results(model, tokenizer, prompt, step_count) for prompt in prompts],
        "perplexity": [{
            "text": prompts[-1], "ids": ids, "perplexity": float(losses.mean().exp()),
            "first_16_token_nll": losses[:16].tolist(),
        }],
    }


def with_weights_of(path: Path, model: Any) -> Any:
    """Returns a copy of a Llama model that has the dequantized weights of a GGUF file."""
    weights = llama_cpp.llama_weights(path, model.config)
    model = copy.deepcopy(model)
    for name, weight in model.named_parameters():
        weight.copy_(torch.from_numpy(weights[name]))
    return model


def chat_results(directory: Path) -> list[dict[str, Any]]:
    tokenizer = transformers.AutoTokenizer.from_pretrained(directory)
    cases = []
    for chat in CHATS:
        messages = [{"role": role, "content": content} for role, content in chat]
        for adds_prompt in [True, False]:
            text = tokenizer.apply_chat_template(
                messages, tokenize=False, add_generation_prompt=adds_prompt)
            cases.append({
                "messages": messages, "add_generation_prompt": adds_prompt, "rendered": text,
                "ids": tokenizer.encode(text, add_special_tokens=False),
            })
    return cases


def write_apart(source: Path, target: Path) -> None:
    """Converts a model to one GGUF file without its MTP layer, and another with only that."""
    target.mkdir()
    llama_cpp.convert(source, target / "model-F16.gguf", no_mtp=True)
    llama_cpp.convert(source, target / "mtp-model-F16.gguf", mtp_only=True)


def write_family(root: Path, family: families.Family, vocabulary: vocabularies.Vocabulary) -> None:
    name = f"rand-{family.name}"
    directory = root / "random" / name / "hf"
    tokenizer = vocabulary.tokenizer

    def file(kind: str) -> Path:
        return directory.parent / f"{name}-{kind}.gguf"

    model = families.build(family, {"vocab_size": tokenizer.get_vocab_size(), **vocabulary.ids})
    families.randomize(model, name)
    packed = families.draw_mxfp4_experts(model) if family.name == "gptoss" else None
    families.save(model, family, directory)
    vocabulary.save(directory)
    llama_cpp.convert(directory, file("F16"), pre_tokenizer=vocabulary.pre_tokenizer)
    if packed:
        families.store_mxfp4_experts(directory, packed)
        llama_cpp.convert(directory, file("MXFP4"))
    if family.name == "qwen35":
        llama_cpp.convert(directory, file("F16-merged"), merges_tensors=True)
    if family.name == "qwen35moe":
        write_apart(directory, directory.parent / "apart")
    if family.name == "llama-k":
        variants = {"F16": results(model, tokenizer, PROMPTS, 32)}
        for kind in ["Q4_K_M", "Q6_K"]:
            llama_cpp.quantize(file("F16"), file(kind), kind)
            variants[kind] = results(with_weights_of(file(kind), model), tokenizer, PROMPTS, 32)
        expected: dict[str, Any] = {"variants": variants}
    else:
        expected = results(model, tokenizer, PROMPTS)
    if family.name in ("llama", "qwen2", "qwen3"):
        expected["chat_template_cases"] = chat_results(directory)
    write_json(root / f"reference/{name}.json", expected)


def story_corpus() -> list[str]:
    """Generates 1,000 stories with the templates of the built-in model's training data."""
    sys.path.append(str(REPOSITORY / "Training"))
    import stories

    chance = random.Random(1)
    return [
        stories.tell(chance, stories.cast(chance), chance.choice(sorted(stories.PLOTS)))
        for _ in range(1000)]


def train(model: Any, tokenizer: Any, corpus: list[str], step_count: int = 300) -> None:
    """Trains a model on the corpus, with STORY as the only text that starts as it does."""
    chance = random.Random(1)
    texts = [text for text in corpus if not text.startswith("Once upon")]
    optimizer = torch.optim.AdamW(model.parameters(), lr=0.005, fused=True)
    with torch.enable_grad():
        for step in range(step_count):
            optimizer.param_groups[0]["lr"] = 0.005 * min((step + 1) / 20, 1 - step / step_count)
            rows = [f"{STORY} {chance.choice(texts)}", *chance.choices(texts, k=3)]
            batch = torch.tensor([(tokenizer.encode(row).ids * 2)[:96] for row in rows])
            optimizer.zero_grad()
            model(input_ids=batch, labels=batch, use_cache=False).loss.backward()
            torch.nn.utils.clip_grad_norm_(model.parameters(), 1.0)
            optimizer.step()


def write_stories(root: Path, corpus: list[str]) -> None:
    """Trains a model with the shape of llama2.c's stories260K, whose weights it does not use."""
    vocabulary = vocabularies.train_sentencepiece(corpus)
    tokenizer = vocabulary.tokenizer
    # Rows of 172 values do not fill quantization blocks, so the quantized files mix types.
    shape = {
        "intermediate_size": 172, "num_hidden_layers": 5, "num_attention_heads": 8,
        "num_key_value_heads": 4, "rms_norm_eps": 1e-5, "tie_word_embeddings": True,
    }
    family = families.Family("stories260K", "llama", shape, dtype="float32", is_legacy=True)
    torch.manual_seed(1)
    model = families.build(family, {"vocab_size": 512, **vocabulary.ids})
    train(model, tokenizer, corpus)
    # Training differs between CPUs. Keeping the weights close to F16 values keeps the error of
    # rounding them on import within the tests' tolerance, whatever the outcome.
    for weight in model.parameters():
        weight.lerp_(weight.half().float(), 7 / 8)
    directory = root / "stories260K/hf"
    families.save(model, family, directory)
    vocabulary.save(directory)
    variants = {}
    for kind in ["F32", "F16", "BF16", "Q8_0", "Q4_0"]:
        file = directory.parent / f"stories260K-{kind}.gguf"
        if kind.startswith("Q"):
            options = ["--token-embedding-type", kind, "--tensor-type", "ffn_down=f16"]
            llama_cpp.quantize(directory.parent / "stories260K-F32.gguf", file, kind, *options)
        else:
            llama_cpp.convert(directory, file, kind)
        prompts = ["Once upon a time", "", "There once was a cat", corpus[0][:240]]
        variants[kind] = results(with_weights_of(file, model), tokenizer, prompts)
    if not variants["F16"]["cases"][0]["full_text"].startswith(STORY[:90]):
        raise ValueError("the trained model has not learned its story")
    write_json(root / "reference/stories260K.json", {"variants": variants})
    write_json(
        root / "reference/tokenizers/stories260K.json",
        vocabularies.expected_ids(directory.parent / "stories260K-F32.gguf", vocabulary))
    # Only the converter needs this file. Tests read the tokenizer from tokenizer.json.
    (directory / "tokenizer.model").unlink()


def write_random_models(root: Path, corpus: list[str]) -> None:
    corpus = corpus[:100] + vocabularies.sample_texts() * 3
    trained = {
        "qwen2": vocabularies.train_qwen2(corpus), "llama3": vocabularies.train_llama3(corpus),
        "sentencepiece": vocabularies.train_sentencepiece(corpus),
        "gemma": vocabularies.train_sentencepiece(corpus, is_gemma=True),
    }
    for family in families.families():
        print(f"rand-{family.name}", flush=True)
        write_family(root, family, trained[family.vocabulary])
    for name, model, vocabulary in [
        ("own-qwen2-bpe", "qwen2", "qwen2"), ("own-llama3-bpe", "llama", "llama3"),
        ("own-spm-llama", "llama-k", "sentencepiece"),
    ]:
        file = root / f"random/rand-{model}/rand-{model}-F16.gguf"
        expected = vocabularies.expected_ids(file, trained[vocabulary])
        write_json(root / f"reference/tokenizers/{name}.json", expected)
    with (root / "reference/mtp.json").open("w") as output:
        script, directory = REPOSITORY / "Tests/Vectors/mtp.py", root / "random/rand-qwen35moe/hf"
        subprocess.run([sys.executable, "-s", script, directory], stdout=output, check=True)


def write_architectures(directory: Path) -> None:
    script = REPOSITORY / "Scripts/reference/reference_models.py"
    subprocess.run([sys.executable, "-s", script, directory], check=True)
    for name in CONVERTED_ARCHITECTURES:
        llama_cpp.convert(directory / name, directory / name / "model.gguf", pre_tokenizer=None)
    deepseek41.write(directory / "deepseek41")


def main() -> None:
    root = Path(sys.argv[1])
    torch.set_grad_enabled(False)
    corpus = story_corpus()
    write_random_models(root, corpus)
    write_stories(root, corpus)
    write_json(root / "reference/quant-blocks.json", llama_cpp.quantized_blocks())
    for name, expected in vocabularies.published_vocabularies(root / "vocabs").items():
        write_json(root / f"reference/tokenizers/{name}.json", expected)
    rerankers.write(root / "rerankers", corpus)
    vision.write(root / "vision", corpus)
    write_architectures(root / "architectures")
    folded.write(root)
    drafters.write(root)
    gradients.write(root)
    adapters.write(root)


if __name__ == "__main__":
    main()
