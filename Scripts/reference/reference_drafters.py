"""Random MTP layers and draft heads in their published forms, and the tokens that they draft.

transformers runs no MTP layer of DeepSeek V4, GLM-5.3 or Nemotron. A model of one layer stands in
for each, with the input that llama.cpp gives the layer in place of its embeddings.
"""

# mypy: disable-error-code="import-not-found"

import json
import random
import re
import shutil
import tempfile
from collections.abc import Callable
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import reference_families as families
import reference_llama_cpp as llama_cpp
import reference_published as published
import safetensors.torch
import torch
import transformers

Tensors = dict[str, Any]
# Takes the confirmed tokens and the drafts so far, and returns the logits of the next draft.
Drafter = Callable[[list[int], list[int]], Any]
IDS = random.Random(7).sample(range(4, 256), 24)
DRAFT_COUNT = 3


@dataclass
class MTPForm:
    """How a family publishes its MTP layer."""

    # The configuration of the model that stands in for the layer.
    fields: dict[str, Any]
    # Patterns for that model's tensor names and for the layer's extra ones, and the published
    # names. The first match applies, and tensors without one are left out.
    names: list[tuple[str, str]]
    has_streams: bool = False


MTP_FORMS = {
    "deepseek4": MTPForm(
        {"num_hidden_layers": 1, "layer_types": ["sliding_attention"], "mlp_layer_types": ["moe"]},
        [(r"model\.(layers\.0\.|(?=norm|hc_head))|extra\.", "mtp.0.")], has_streams=True),
    "qwen4exp": MTPForm(
        {"num_hidden_layers": 1, "layer_types": ["full_attention"], "ple_layer_ids": [],
         "indexer_budget": 64},
        [(r"model\.(?=layers|hyper)", "mtp."), (r"extra\.enorm", "mtp.pre_fc_norm_embedding"),
         (r"extra\.hnorm", "mtp.pre_fc_norm_hidden"), (r"extra\.e_proj", "mtp.fc_embedding"),
         (r"extra\.h_proj", "mtp.fc_hidden")], has_streams=True),
    "glm53-published": MTPForm(
        {"num_hidden_layers": 1, "layer_types": ["full_attention"], "mlp_layer_types": ["sparse"],
         "indexer_types": ["full"], "index_topk": 64},
        [(r"model\.language_model\.layers\.0\.(?!hc_)|extra\.", "model.language_model.layers.4."),
         (r"model\.language_model\.(?=norm)", "model.language_model.layers.4.shared_head.")]),
    "nemotron-published": MTPForm(
        {"layers_block_type": ["full_attention", "moe"]},
        [(r"backbone\.layers", "mtp.layers"), (r"extra", "mtp.layers.0"),
         (r"backbone\.norm_f", "mtp.layers.1.final_layernorm")]),
}


def write_cases(path: Path, drafter: Drafter) -> None:
    cases = []
    for count in range(2, len(IDS) + 1):
        drafted: list[int] = []
        margins = []
        for _ in range(DRAFT_COUNT):
            best = drafter(IDS[:count], drafted).topk(2)
            margins.append(float(best.values[0] - best.values[1]))
            drafted.append(int(best.indices[0]))
        cases.append({"count": count, "drafted": drafted, "margin": min(margins)})
    path.write_text(json.dumps({"ids": IDS, "cases": cases}))


def load(directory: Path) -> Any:
    is_multimodal = "text_config" in json.loads((directory / "config.json").read_text())
    kind = "AutoModelForImageTextToText" if is_multimodal else "AutoModelForCausalLM"
    return getattr(transformers, kind).from_pretrained(
        directory, dtype=torch.float32, attn_implementation="eager").eval()


def stand_in(model: Any, form: MTPForm, name: str) -> Any:
    fields = model.config.to_dict()
    fields.get("text_config", fields).update(form.fields)
    config = type(model.config).from_dict(fields, attn_implementation="eager")
    layer = type(model)(config).float().eval()
    families.randomize(layer, name)
    for part in layer.modules():
        # GLM-5.3's MTP layer has plain residual connections, which is to have identical streams.
        if "Glm5" in type(part).__name__ and type(part).__name__.endswith("HyperConnection"):
            part.forward = lambda x: (
                torch.ones(x.shape[:-1]), torch.eye(x.shape[2]).expand(*x.shape[:3], -1),
                x[:, :, 0])
    return layer


def run(model: Any, ids: list[int], first_input: Any = None) -> tuple[Any, Any]:
    """Returns the last layer's result, (tokens, streams, size), and the output head's input."""
    decoder, results = model.get_decoder(), []

    def replace_input(_: Any, inputs: tuple[Any, ...]) -> tuple[Any, ...]:
        rows = inputs[0].reshape(len(ids), -1, first_input.shape[-1])
        return (first_input.expand_as(rows).reshape(inputs[0].shape), *inputs[1:])

    hooks = [decoder.layers[-1].register_forward_hook(lambda _, __, out: results.append(out))]
    if first_input is not None:
        hooks.append(decoder.layers[0].register_forward_pre_hook(replace_input))
    normed = decoder(input_ids=torch.tensor([ids]), use_cache=False).last_hidden_state[0]
    for hook in hooks:
        hook.remove()
    return results[0][0].reshape(len(ids), -1, normed.shape[-1]), normed


def mtp_drafter(model: Any, layer: Any, extra: Tensors, form: MTPForm) -> Drafter:
    config = model.config.get_text_config()
    epsilon = getattr(config, "rms_norm_eps", None) or config.layer_norm_epsilon
    # Qwen's norms add 1 to their weights.
    offset = int("qwen" in config.model_type)

    def norm(rows: Any, name: str) -> Any:
        weight = offset + extra[name].reshape(-1, config.hidden_size)
        return weight * torch.nn.functional.rms_norm(rows, rows.shape[-1:], eps=epsilon)

    def state(results: tuple[Any, Any]) -> Any:
        return results[0] if form.has_streams else results[1][:, None]

    def drafter(confirmed: list[int], drafts: list[int]) -> Any:
        states = state(run(model, confirmed[:-1]))
        for count in range(len(drafts) + 1):
            ids = confirmed[1:] + drafts[:count]
            embedded = model.get_input_embeddings()(torch.tensor(ids))[:, None]
            joined = (
                norm(embedded, "enorm") @ extra["e_proj"].T
                + norm(states, "hnorm") @ extra["h_proj"].T)
            results = run(layer, ids, joined)
            states = torch.cat([states, state(results)[-1:]])
        return model.get_output_embeddings()(results[1][-1])

    return drafter


def write_mtp(source: Path, directory: Path, form: MTPForm) -> None:
    name, model = source.name, load(source)
    layer = stand_in(model, form, name)
    config = model.config.get_text_config()
    width = config.hidden_size
    shapes = {
        "enorm": [width], "hnorm": [width * getattr(config, "hc_count", 1)],
        "e_proj": [width, width], "h_proj": [width, width],
    }
    extra = {
        part: families.random_like(torch.full(shape, float("qwen" not in name)), part, name)
        for part, shape in shapes.items()}
    with tempfile.TemporaryDirectory() as folder:
        layer.save_pretrained(folder)
        own = safetensors.torch.load_file(Path(folder) / "model.safetensors")
        own = {key: tensor.clone() for key, tensor in own.items()}
    own |= {f"extra.{part}.weight": tensor for part, tensor in extra.items()}
    if not form.has_streams:
        halves = [own.pop(f"extra.{half}_proj.weight") for half in "eh"]
        own["extra.eh_proj.weight"] = torch.cat(halves, dim=1)
    if name == "deepseek4":
        for part in ["e_proj", "h_proj"]:
            stored, extra[part] = published.deepseek_fp8(f"extra.{part}", extra[part])
            own |= {key: tensor.contiguous() for key, tensor in stored.items()}
    shutil.copytree(source, directory, ignore=shutil.ignore_patterns("*.gguf"))
    tensors = safetensors.torch.load_file(source / "model.safetensors")
    for key, tensor in own.items():
        if found := next((pair for pair in form.names if re.match(pair[0], key)), None):
            tensors[re.sub(found[0], found[1], key, count=1)] = tensor
    if name == "deepseek4":
        tensors = {published.deepseek4_name(key): tensor for key, tensor in tensors.items()}
    safetensors.torch.save_file(tensors, directory / "model.safetensors", {"format": "pt"})
    fields = json.loads((directory / "config.json").read_text())
    count_field = "mtp_num_hidden_layers" if "qwen" in name else "num_nextn_predict_layers"
    fields.get("text_config", fields)[count_field] = 1
    (directory / "config.json").write_text(json.dumps(fields))
    write_cases(directory / "reference.json", mtp_drafter(model, layer, extra, form))
    # The converter puts DeepSeek V4's MTP layer in a file of its own.
    if name != "deepseek4":
        llama_cpp.convert(directory, directory / "model.gguf", pre_tokenizer=None)


def head_drafter(model: Any, head: Any) -> Drafter:
    window = head.config.text_config.sliding_window

    def drafter(confirmed: list[int], drafts: list[int]) -> Any:
        result = model.get_decoder()(
            input_ids=torch.tensor([confirmed[:-1]]), use_cache=False, return_shared_kv_states=True)
        cache, state = dict(result.shared_kv_states), result.last_hidden_state[:, -1:]
        cache[families.SLIDING] = tuple(part[:, :, -window:] for part in cache[families.SLIDING])
        for token in confirmed[-1:] + drafts:
            embedded = model.get_input_embeddings()(torch.tensor([[token]]))
            result = head(
                inputs_embeds=torch.cat([embedded, state], dim=-1), shared_kv_states=cache,
                position_ids=torch.tensor([[len(confirmed) - 1]]))
            state = result.last_hidden_state
        return result.logits[0, 0]

    return drafter


def write_head(source: Path, directory: Path, family: families.Family) -> None:
    """Writes a Gemma 4 model with the vocabulary of `source` and, in `head`, its draft head."""
    vocabulary_size = json.loads((source / "config.json").read_text())["text_config"]["vocab_size"]
    model = families.build(family, {"vocab_size": vocabulary_size})
    families.randomize(model, family.name)
    fields = families.COMMON | family.fields | {
        "model_type": "gemma4_text", "vocab_size": vocabulary_size, "hidden_size": 32,
        "num_hidden_layers": 3, "layer_types": [families.SLIDING] * 2 + [families.FULL],
        "num_kv_shared_layers": 3, "hidden_size_per_layer_input": 0, "use_double_wide_mlp": False,
        "vocab_size_per_layer_input": 0, "final_logit_softcapping": None,
    }
    head = transformers.Gemma4AssistantForCausalLM(transformers.Gemma4AssistantConfig(
        text_config=fields, backbone_hidden_size=model.config.text_config.hidden_size,
        use_ordered_embeddings=True, num_centroids=8, attn_implementation="eager")).float().eval()
    families.randomize(head, f"{family.name} head")
    for own, folder in [(model, directory), (head, directory / "head")]:
        shutil.copytree(source, folder, ignore=shutil.ignore_patterns("*.safetensors"))
        own.save_pretrained(folder)
    # The centroids only preselect tokens, to save time.
    head.config.use_ordered_embeddings = False
    write_cases(directory / "reference.json", head_drafter(model, head))
    llama_cpp.convert(directory / "head", directory / "head.gguf")


def write(root: Path) -> None:
    for name, form in MTP_FORMS.items():
        write_mtp(root / "architectures" / name, root / "drafters" / name, form)
    plain, small, _ = families.gemma4_families()
    # Unlike the other models, this one is too wide for two-term mode.
    for family in [replace(plain, fields=plain.fields | {"hidden_size": 544}), small]:
        write_head(root / "random/rand-gemma4/hf", root / "drafters" / family.name, family)
