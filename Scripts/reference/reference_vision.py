"""Writes tiny random models that accept images, with the results that transformers computes.

    pictures/NAME.png, NAME.rgb   a picture, and its raw RGB bytes
    MODEL/hf                      the model as a Hugging Face directory
    MODEL/gguf                    model.gguf and mmproj-model.gguf, both in F16
    MODEL/projectors              the mmproj file in other types, for some models
    MODEL/reference.json          `cases`, which are whole prompts, and `plans`, which are the
                                  processor's results for images of many sizes

reference_set.py calls `write`.
"""

# mypy: disable-error-code="import-not-found"

import base64
import copy
import dataclasses
import importlib
import json
import sys
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any
from unittest import mock

import numpy
import reference_families as families
import reference_llama_cpp as llama_cpp
import reference_tokenizers as vocabularies
import safetensors.torch
import torch
import transformers
from PIL import Image
from reference_families import Family, Fields

PICTURES = {"wide": (100, 61), "tall": (23, 50)}
# The sizes, as width and height, whose plans are recorded.
SIZES = [(1, 1), (20, 12), (33, 31), (100, 100), (61, 259), (400, 300), (2, 500), (900, 20)]
# The most tokens that BoredMesh gives an image unless it is asked for more.
DEFAULT_TOKEN_LIMIT = 1280
TOKEN_LIMIT = 70
PATCH = 4
TOWER: Fields = {
    "hidden_size": 32, "intermediate_size": 40, "num_hidden_layers": 2, "num_attention_heads": 2,
    "patch_size": PATCH,
}
CENTERED: Fields = {"image_mean": [0.5] * 3, "image_std": [0.5] * 3}


@dataclasses.dataclass
class Processor:
    """The processor of a model family, and the tokens that it adds to a vocabulary."""

    name: str
    image_processor: str
    # The contents of preprocessor_config.json.
    settings: Fields
    # The processor's own arguments, which go into processor_config.json.
    arguments: Fields
    # The added tokens by their attribute in the tokenizer. `image_token` stands for an embedding.
    tokens: dict[str, str]
    template: str
    # The arguments with which to try to stay within a token limit, from the largest image down.
    sizes: Callable[[int | None], list[Fields]] = lambda _: [{}]
    other_tokens: list[str] = dataclasses.field(default_factory=list)


def template(start: str, head: str, image: str, tail: str, prompt: str) -> str:
    """Builds a chat template whose turns consist of `head`, text and images, and `tail`."""
    return (
        start + "{% for turn in messages %}" + head
        + "{% if turn.content is string %}{{ turn.content }}{% else %}"
        + "{% for part in turn.content %}{% if part.type == 'image' %}" + image
        + "{% else %}{{ part.text }}{% endif %}{% endfor %}{% endif %}" + tail
        + "{% endfor %}{% if add_generation_prompt %}" + prompt + "{% endif %}")


def chatml(image: str) -> str:
    return template(
        "", "<|im_start|>{{ turn.role }}\n", image, "<|im_end|>\n", "<|im_start|>assistant\n")


def gemma_template(image: str) -> str:
    return template("{{ bos_token }}", "{{ turn.role }}\n", image, "</s>\n", "model\n")


def smolvlm_processor(tile: int, token_count: int) -> Processor:
    places = [f"<row_{row}_col_{column}>" for row in range(1, 5) for column in range(1, 5)]
    settings = {
        "size": {"longest_edge": 4 * tile}, "max_image_size": {"longest_edge": tile},
        "do_image_splitting": True, "resample": 1,
    }
    return Processor(
        "Idefics3Processor", "Idefics3ImageProcessor", CENTERED | settings,
        {"image_seq_len": token_count}, {"image_token": "<image>"},
        template(
            "<|im_start|>", "{{ turn.role | capitalize }}: ", "<image>", "<end_of_utterance>\n",
            "Assistant:"),
        lambda _: [{"size": {"longest_edge": count * tile}} for count in [4, 3, 2, 1]],
        ["<fake_token_around_image>", "<global-img>", "<end_of_utterance>", *places])


def qwen_processor() -> Processor:
    def size(token_count: int) -> Fields:
        area = (2 * PATCH) ** 2
        return {"size": {"shortest_edge": 64 * area, "longest_edge": token_count * area}}

    tokens = {
        "vision_start_token": "<|vision_start|>", "vision_end_token": "<|vision_end|>",
        "image_token": "<|image_pad|>", "video_token": "<|video_pad|>",
    }
    return Processor(
        "Qwen3VLProcessor", "Qwen2VLImageProcessor",
        CENTERED | size(16384) | {"patch_size": PATCH, "temporal_patch_size": 2, "merge_size": 2},
        {}, tokens, chatml("<|vision_start|><|image_pad|><|vision_end|>"),
        lambda limit: [size(limit or DEFAULT_TOKEN_LIMIT)])


def glm_processor() -> Processor:
    def size(token_count: int) -> Fields:
        # An image counts as two video frames.
        area = 2 * (2 * PATCH) ** 2
        return {"size": {"shortest_edge": 8 * area, "longest_edge": token_count * area}}

    tokens = {
        "image_start_token": "<|begin_of_image|>", "image_end_token": "<|end_of_image|>",
        "image_token": "<|image|>", "video_token": "<|video|>",
        "video_start_token": "<|begin_of_video|>", "video_end_token": "<|end_of_video|>",
    }
    return Processor(
        "Glm46VProcessor", "Glm46VImageProcessor",
        CENTERED | size(6144) | {"patch_size": PATCH, "temporal_patch_size": 2, "merge_size": 2},
        {}, tokens, chatml("<|begin_of_image|><|image|><|end_of_image|>"),
        lambda limit: [size(limit or DEFAULT_TOKEN_LIMIT)])


def pixtral_processor() -> Processor:
    settings = {
        "image_mean": [0.48145466, 0.4578275, 0.40821073], "patch_size": PATCH, "resample": 3,
        "image_std": [0.26862954, 0.26130258, 0.27577711], "size": {"longest_edge": 96},
    }
    return Processor(
        "PixtralProcessor", "PixtralImageProcessor", settings,
        {"patch_size": PATCH, "spatial_merge_size": 2}, {"image_token": "[IMG]"}, chatml("[IMG]"),
        lambda _: [{"size": {"longest_edge": edge}} for edge in range(96, 0, -2 * PATCH)],
        ["[IMG_BREAK]", "[IMG_END]"])


def gemma3_processor() -> Processor:
    tokens = {
        "pad_token": "<pad>", "boi_token": "<start_of_image>", "eoi_token": "<end_of_image>",
        "image_token": "<image_soft_token>",
    }
    settings = {"size": {"height": 60, "width": 60}, "resample": 2, "image_seq_length": 25}
    return Processor(
        "Gemma3Processor", "Gemma3ImageProcessor", CENTERED | settings, {"image_seq_length": 25},
        tokens, gemma_template("<start_of_image>"))


def gemma4_processor() -> Processor:
    tokens = {
        "pad_token": "<pad>", "boi_token": "<|image>", "eoi_token": "<image|>",
        "image_token": "<|image|>", "video_token": "<|video|>", "boa_token": "<|audio>",
        "eoa_token": "<audio|>", "audio_token": "<|audio|>",
    }
    settings = {
        "image_mean": [0.0] * 3, "image_std": [1.0] * 3, "do_normalize": False, "resample": 3,
        "patch_size": PATCH, "max_soft_tokens": 280, "pooling_kernel_size": 3,
    }
    return Processor(
        "Gemma4Processor", "Gemma4ImageProcessor", settings, {}, tokens,
        gemma_template("<|image|>"), lambda limit: [{"max_soft_tokens": limit or 280}])


def models() -> Iterator[tuple[Family, Processor]]:
    text = {family.name: family for family in families.families()}

    def extended(name: str, base: str, fields: Fields | None = None, **outer: Any) -> Family:
        return dataclasses.replace(
            text[base], name=name, fields=text[base].fields | (fields or {}),
            outer=(text[base].outer or {}) | outer, published={})

    # As in the larger published models, the second one's patches do not fill its tiles.
    for name, kind, tile, scale in [("smolvlm", "idefics3", 32, 4), ("smolvlm2", "smolvlm", 26, 2)]:
        outer = {
            "model_type": kind, "scale_factor": scale,
            "vision_config": TOWER | {"image_size": tile},
        }
        family = Family(
            name, "llama", families.rope(1e5), outer=outer,
            published={"architectures": ["VLlama3ForCausalLM"]})
        yield family, smolvlm_processor(tile, (tile // PATCH // scale) ** 2)

    # As in the published encoders, neither a head nor the MLP is a multiple of 32 wide.
    qwen: Fields = {
        "depth": 3, "hidden_size": 96, "intermediate_size": 80, "num_heads": 4, "patch_size": PATCH,
        "num_position_embeddings": 49, "out_hidden_size": 64,
    }
    deep = {"vision_config": qwen | {"deepstack_visual_indexes": [0, 2]}}
    dense = families.rope(5e6, mrope_interleaved=True, mrope_section=[6, 5, 5]) | {"head_dim": 32}
    experts = {"num_experts": 4, "num_experts_per_tok": 2, "moe_intermediate_size": 48}
    for name, kind, fields in [
        ("qwen3vl", "qwen3_vl", dense), ("qwen3vlmoe", "qwen3_vl_moe", dense | experts),
    ]:
        family = Family(name, f"{kind}_text", fields, outer=deep | {"model_type": kind})
        yield family, qwen_processor()
    shallow = qwen | {"depth": 1, "deepstack_visual_indexes": []}
    for name in ["qwen35", "qwen35moe"]:
        yield extended(name, name, vision_config=shallow), qwen_processor()
    sparse = {
        "hc_lowrank": 24, "indexer_n_heads": 16, "indexer_kv_heads": 1, "indexer_head_dim": 16,
        "indexer_budget": 16, "indexer_compress_ratio": 4, "output_gate_type": "sigmoid",
        "ple_layer_ids": [2], "heads_per_ngram": 2, "ngram_vocab_size_base": 50,
        "split_ngram_parts": 2,
    }
    preview = extended("qwen4", "qwen35moe", sparse, vision_config=shallow, model_type="qwen4_exp")
    yield dataclasses.replace(preview, model_type="qwen4_exp_text"), qwen_processor()

    # llama.cpp's converter cannot name the projector's tensors with fewer layers.
    pixtral = TOWER | {
        "model_type": "pixtral", "image_size": 96, "hidden_act": "silu", "num_hidden_layers": 3,
    }
    yield extended("mistral3", "mistral3", vision_config=pixtral), pixtral_processor()
    yield from gemma_models(extended)

    glm = families.rope(1e4, partial_rotary_factor=1.0, mrope_section=[4, 6, 6]) | {"head_dim": 32}
    tower = {key: value for key, value in qwen.items() if key != "num_position_embeddings"}
    yield Family(
        "glmocr", "glm_ocr_text", glm, outer={"model_type": "glm_ocr", "vision_config": tower},
    ), glm_processor()


def gemma_models(extended: Callable[..., Family]) -> Iterator[tuple[Family, Processor]]:
    fields = {
        "head_dim": 16, "query_pre_attn_scalar": 16, "sliding_window": 16, "num_hidden_layers": 6,
        "tie_word_embeddings": True,
    }
    outer = {
        "model_type": "gemma3", "mm_tokens_per_image": 25,
        "vision_config": TOWER | {"image_size": 60, "vision_use_head": False},
    }
    yield Family("gemma3", "gemma3_text", fields, "gemma", outer=outer), gemma3_processor()
    tower = TOWER | {"num_key_value_heads": 2, "head_dim": 16, "position_embedding_size": 1024}
    yield extended(
        "gemma4", "gemma4", {"use_bidirectional_attention": "vision"},
        vision_config=tower | {"standardize": True}), gemma4_processor()
    yield extended(
        "gemma4-e", "gemma4-e", vision_config=tower | {"use_clipped_linears": True},
    ), gemma4_processor()


def draw(width: int, height: int) -> Any:
    """Draws gradients, a checkerboard and a disk, with integer arithmetic only."""
    y, x = numpy.mgrid[:height, :width]
    disk = (3 * x - width) ** 2 + (3 * y - 2 * height) ** 2 < height**2
    channels = [255 * x // width, (x // 7 + y // 5) % 2 * 200 + y % 50, 255 * disk ^ x * y % 64]
    return Image.fromarray(numpy.stack(channels, axis=-1).astype(numpy.uint8))


def randomize(model: Any, name: str) -> None:
    for key, weight in model.state_dict().items():
        if not weight.is_floating_point():
            continue
        if key.endswith(("_min", "_max")):
            # The bounds of a clipped linear layer: different in each, and often reached.
            weight.fill_((1 + len(key) % 7 / 8) * (-1 if key.endswith("_min") else 1.25))
        elif weight.dim() > 3:
            weight.copy_(families.random_like(weight.flatten(1), key, name).view_as(weight))
        else:
            if key.endswith("std_scale"):
                weight.fill_(1)
            weight.copy_(families.random_like(weight, key.replace("ln_pre", "norm"), name))


def restore_published_layout(path: Path, name: str) -> None:
    """Gives tensors the names and shapes of the published files, which llama.cpp expects."""
    tensors = {}
    for key, tensor in safetensors.torch.load_file(path).items():
        if name == "gemma3":
            key = key.replace("vision_tower.", "vision_tower.vision_model.")
        is_transposed = name == "qwen3vlmoe" and ".experts." in key
        tensors[key] = tensor.mT.contiguous() if is_transposed else tensor
    safetensors.torch.save_file(tensors, path, {"format": "pt"})


def processor_class(name: str) -> Any:
    if name != "PixtralProcessor":
        return getattr(transformers, name)
    # This processor imports a function from a module for torchvision. Pillow's module has it too.
    package = "transformers.models.pixtral"
    pillow = importlib.import_module(f"{package}.image_processing_pil_pixtral")
    sys.modules[f"{package}.image_processing_pixtral"] = pillow
    return importlib.import_module(f"{package}.processing_pixtral").PixtralProcessor


def save_processor(
    processor: Processor, vocabulary: vocabularies.Vocabulary, directory: Path
) -> Any:
    """Writes the files of a tokenizer and a processor, and returns the processor they describe."""
    added = json.loads(vocabulary.tokenizer.to_str())["added_tokens"]
    vocabulary.config |= {
        "chat_template": processor.template,
        "added_tokens_decoder": {token.pop("id"): token for token in added},
    }
    vocabulary.save(directory)
    settings = processor.settings | {"image_processor_type": processor.image_processor}
    config = processor.arguments | {"processor_class": processor.name}
    if processor.name == "Gemma4Processor":
        # Since transformers 5, one file has the settings of all parts of a processor.
        config["image_processor"] = settings
    else:
        (directory / "preprocessor_config.json").write_text(json.dumps(settings))
    (directory / "processor_config.json").write_text(json.dumps(config))
    kind = processor_class(processor.name)
    images = getattr(transformers, f"{processor.image_processor}Pil")
    parts = dict.fromkeys(kind.get_attributes()) | {
        "image_processor": images.from_pretrained(directory),
        "tokenizer": transformers.PreTrainedTokenizerFast.from_pretrained(
            directory, extra_special_tokens=processor.tokens),
    }
    # The parts for video and audio stay empty, because they need more libraries.
    with mock.patch.object(kind, "check_argument_for_proper_class"):
        return kind(**parts, **processor.arguments)


@dataclasses.dataclass
class Reference:
    """A model and its processor, as transformers runs them."""

    model: Any
    processor: Any
    sizes: Callable[[int | None], list[Fields]]

    def image_mask(self, inputs: Any) -> Any:
        return inputs["input_ids"][0] == self.model.config.image_token_id

    def process(self, text: str, images: list[Any], size: Fields) -> Any:
        return self.processor(
            text=[text], images=[images], return_tensors="pt", add_special_tokens=False, **size)

    def plan(self, image: Any, limit: int | None) -> tuple[Fields, Any] | None:
        """Finds the largest size setting within a token limit, and the processor's output."""
        for size in self.sizes(limit):
            try:
                inputs = self.process(self.processor.image_token, [image], size)
            except ValueError:
                # The processor refuses the aspect ratio, or rounds a side down to nothing.
                continue
            if self.image_mask(inputs).sum() <= (limit or DEFAULT_TOKEN_LIMIT):
                return size, inputs
        return None

    def plans(self) -> Iterator[Fields]:
        for width, height in SIZES:
            for limit in [None, TOKEN_LIMIT]:
                if found := self.plan(Image.new("RGB", (width, height)), limit):
                    inputs = found[1]
                    yield {
                        "width": width, "height": height, "token_limit": limit,
                        "text": self.processor.tokenizer.decode(inputs["input_ids"][0]),
                        "token_count": int(self.image_mask(inputs).sum()),
                        "tile_size": tile_size(inputs),
                    }

    def case(self, names: list[str], limit: int | None) -> Fields:
        """Runs a prompt in which each picture is followed by some text."""
        images = [draw(*PICTURES[name]) for name in names]
        content = [
            part for words in ["What is this?", " And this?"][:len(names)]
            for part in [{"type": "image"}, {"type": "text", "text": words}]]
        messages = [{"role": "user", "content": content}]
        text = self.processor.tokenizer.apply_chat_template(
            messages, tokenize=False, add_generation_prompt=True)
        sizes = [found[0] for image in images if (found := self.plan(image, limit))]
        if sizes != sizes[:1] * len(images):
            raise ValueError("the pictures of one prompt need different size settings")
        inputs = self.process(text, images, sizes[0])
        calls: list[Fields] = []
        decoder = getattr(self.model.model, "text_model", None) or self.model.model.language_model
        with decoder.register_forward_pre_hook(
            lambda _, __, arguments: calls.append(arguments), with_kwargs=True
        ):
            output = self.model.generate(
                **inputs, max_new_tokens=6, do_sample=False, eos_token_id=None, output_logits=True,
                return_dict_in_generate=True)
        features = torch.cat([
            calls[0]["inputs_embeds"][0, self.image_mask(inputs)],
            *(calls[0].get("deepstack_visual_embeds") or [])], dim=-1)
        best = torch.cat(output.logits).topk(2)
        return {
            "messages": messages, "pictures": names, "token_limit": limit, "rendered": text,
            "ids": inputs["input_ids"][0].tolist(), "feature_width": features.shape[1],
            "features_f32le_base64": base64.b64encode(features.numpy().astype("<f4")).decode(),
            "logits": output.logits[0][0].tolist(), "greedy_ids": best.indices[:, 0].tolist(),
            "greedy_margins": (best.values[:, 0] - best.values[:, 1]).tolist(),
        }


def tile_size(inputs: Any) -> list[int]:
    """Returns the width and height in pixels of the tiles that a processor made of one image."""
    if "image_grid_thw" in inputs:
        return [PATCH * int(count) for count in inputs["image_grid_thw"][0, [2, 1]]]
    if "image_position_ids" in inputs:
        return [PATCH * (int(last) + 1) for last in inputs["image_position_ids"][0].amax(0)]
    return [inputs["pixel_values"].shape[-1], inputs["pixel_values"].shape[-2]]


def write_model(
    root: Path, family: Family, processor: Processor, vocabulary: vocabularies.Vocabulary
) -> None:
    tokenizer = vocabulary.tokenizer
    tokenizer.add_special_tokens([*processor.tokens.values(), *processor.other_tokens])
    ids = {
        f"{name}_id": tokenizer.token_to_id(token) for name, token in processor.tokens.items()
        if name not in ("pad_token", "eoa_token")}
    if family.name in ("gemma3", "mistral3"):
        ids = {name.removesuffix("id") + "index": value for name, value in ids.items()}
    family.outer = (family.outer or {}) | ids
    count = tokenizer.get_vocab_size()
    if "vocab_size_per_layer_input" in family.fields:
        family.fields["vocab_size_per_layer_input"] = count
    model = families.build(family, {"vocab_size": count, **vocabulary.ids})
    randomize(model, family.name)
    directory = root / "hf"
    families.save(model, family, directory)
    restore_published_layout(directory / "model.safetensors", family.name)
    reference = Reference(model, save_processor(processor, vocabulary, directory), processor.sizes)
    (root / "gguf").mkdir()
    llama_cpp.convert(directory, root / "gguf/model.gguf", pre_tokenizer=vocabulary.pre_tokenizer)
    llama_cpp.convert_projector(directory, root / "gguf/mmproj-model.gguf")
    if family.name == "qwen3vl":
        (root / "projectors").mkdir()
        for kind in ["F32", "BF16", "Q8_0"]:
            llama_cpp.convert_projector(directory, root / f"projectors/{kind}.gguf", kind)
    # Only the converter needs this file. Tests read the tokenizer from tokenizer.json.
    (directory / "tokenizer.model").unlink(missing_ok=True)
    is_gemma4 = family.name.startswith("gemma4")
    (root / "reference.json").write_text(json.dumps({
        "image_token_id": model.config.image_token_id, "plans": list(reference.plans()),
        "cases": [
            reference.case(["wide"], None),
            reference.case(["tall", "wide"], TOKEN_LIMIT if is_gemma4 else None),
        ],
    }))


def write(root: Path, corpus: list[str]) -> None:
    (root / "pictures").mkdir(parents=True)
    for name, size in PICTURES.items():
        draw(*size).save(root / f"pictures/{name}.png")
        (root / f"pictures/{name}.rgb").write_bytes(draw(*size).tobytes())
    corpus = corpus[:100] + vocabularies.sample_texts() * 3
    trained = {
        "qwen2": vocabularies.train_qwen2(corpus),
        "gemma": vocabularies.train_sentencepiece(corpus, is_gemma=True),
    }
    for family, processor in models():
        print(f"vision/{family.name}", flush=True)
        vocabulary = copy.deepcopy(trained[family.vocabulary])
        if family.name == "gemma3":
            # llama.cpp's converter reads Gemma 3's vocabulary from a SentencePiece model.
            vocabulary.sentencepiece_model = (
                vocabularies.train_sentencepiece(corpus).sentencepiece_model)
        write_model(root / family.name, family, processor, vocabulary)
