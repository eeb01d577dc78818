#!/usr/bin/env python3
"""Makes tiny random models of every architecture, as Hugging Face folders, and what transformers
computes with them: reference_models.py FOLDER [NAME...]

Needs torch and transformers (CPU). Seeded: the same versions make the same files. Each model is
FOLDER/NAME/ with reference.json in it: prompts, logits at every position of each, greedy ids. All
weights are exact in BF16, F16 and F32. Tests find the folder by BORED_MADE_MODELS, and compare
FOLDER/NAME/model.gguf as well, where llama.cpp's converter has made one. (Its files say nothing of
mistral's and qwen's windows, gemma's query_pre_attn_scalar and qwen3moe's norm_topk_prob: leave
them out for mistral, qwen2-window, gemma3-scalar, qwen3moe-raw and models that vary these. Nor do
they tell llama's activation and YaRN's mscale and truncate, and phi2's widths are not the model's:
llama-gelu, llama-gelu-tanh, llama-yarn-scales, llama-yarn-whole, phi2-grouped, phi2-quarter,
modernbert-bias.)
"""
import json
import math
import pathlib
import sys
from collections.abc import Iterator
from typing import Any

import reference_published
import safetensors.torch
import torch
import transformers

COMMON = dict(
    vocab_size=264, hidden_size=64, intermediate_size=96, num_hidden_layers=3,
    num_attention_heads=4, num_key_value_heads=2, max_position_embeddings=256,
    bos_token_id=256, eos_token_id=257, pad_token_id=None, tie_word_embeddings=False)


def rope(kind, **more):
    return dict(rope_type=kind, rope_theta=10000.0, **more)


def models():
    """Name -> (configuration class, fields beside COMMON)."""
    t = transformers
    llama = t.LlamaConfig
    yield "llama-plain", llama, dict(tie_word_embeddings=True)
    yield "llama-bias", llama, dict(attention_bias=True, mlp_bias=True)
    yield "llama-linear", llama, dict(rope_parameters=rope("linear", factor=4.0))
    yield "llama-llama3", llama, dict(rope_parameters=rope(
        "llama3", factor=8.0, low_freq_factor=1.0, high_freq_factor=4.0,
        original_max_position_embeddings=64))
    yield "llama-yarn", llama, dict(rope_parameters=rope(
        "yarn", factor=4.0, original_max_position_embeddings=64))
    yield "llama-yarn-betas", llama, dict(rope_parameters=rope(
        "yarn", factor=8.0, original_max_position_embeddings=32, beta_fast=16.0, beta_slow=2.0,
        attention_factor=1.25))
    yield "qwen2", t.Qwen2Config, dict()
    yield "qwen2-window", t.Qwen2Config, dict(
        use_sliding_window=True, sliding_window=6, max_window_layers=1)
    yield "qwen3", t.Qwen3Config, dict(head_dim=32)
    yield "mistral", t.MistralConfig, dict(sliding_window=7, head_dim=24)
    yield "mistral-full", t.MistralConfig, dict(sliding_window=None)
    gemma = dict(
        head_dim=32, query_pre_attn_scalar=32, sliding_window=8, tie_word_embeddings=True)
    yield "gemma2", t.Gemma2Config, dict(
        gemma, attn_logit_softcapping=2.0, final_logit_softcapping=5.0, num_hidden_layers=4)
    yield "gemma3", t.Gemma3TextConfig, dict(gemma, num_hidden_layers=7)
    yield "gemma3-scalar", t.Gemma3TextConfig, dict(
        gemma, num_hidden_layers=7, query_pre_attn_scalar=24)
    yield "gemma3-linear", t.Gemma3TextConfig, dict(
        gemma, num_hidden_layers=7, rope_parameters={
            "full_attention": dict(rope_type="linear", factor=8.0, rope_theta=1e6),
            "sliding_attention": dict(rope_type="default", rope_theta=1e4)})
    yield "phi3", t.Phi3Config, dict(sliding_window=None)
    yield "phi3-window", t.Phi3Config, dict(sliding_window=9)
    half = 64 // 4 // 2
    long = dict(
        rope_type="longrope", rope_theta=10000.0, original_max_position_embeddings=32,
        short_factor=[1.0 + 0.05 * i for i in range(half)],
        long_factor=[1.5 + 0.5 * i for i in range(half)])
    yield "phi3-longrope", t.Phi3Config, dict(
        sliding_window=None, rope_parameters=long, original_max_position_embeddings=32)
    yield "mixtral", t.MixtralConfig, dict(
        num_local_experts=4, num_experts_per_tok=2, sliding_window=None)
    moe = dict(
        num_experts=6, num_experts_per_tok=2, moe_intermediate_size=40, head_dim=32,
        decoder_sparse_step=1, mlp_only_layers=[])
    yield "qwen3moe", t.Qwen3MoeConfig, dict(moe, norm_topk_prob=True)
    yield "qwen3moe-raw", t.Qwen3MoeConfig, dict(moe, norm_topk_prob=False)
    yield "phi2", t.PhiConfig, dict(
        num_key_value_heads=4, partial_rotary_factor=0.5, hidden_act="gelu_new",
        intermediate_size=256)
    yield "bert", t.BertConfig, dict(
        hidden_act="gelu", type_vocab_size=2, layer_norm_eps=1e-12)
    yield from variants(gemma, moe, long)


def variants(gemma, moe, long):
    """Fields that fewer models set. (A later one changes the seed of none before it.)"""
    t = transformers
    llama = t.LlamaConfig

    def yarn(**more):
        return dict(rope_parameters=rope(
            "yarn", factor=4.0, original_max_position_embeddings=64, **more))

    yield "qwen3-tied", t.Qwen3Config, dict(head_dim=32, tie_word_embeddings=True)
    yield "qwen3-bias", t.Qwen3Config, dict(head_dim=16, attention_bias=True)
    yield "qwen3-yarn", t.Qwen3Config, dict(yarn(), head_dim=32)
    yield "qwen2-yarn", t.Qwen2Config, yarn()
    yield "phi3-longrope-short", t.Phi3Config, dict(
        sliding_window=None, original_max_position_embeddings=64,
        rope_parameters=dict(long, original_max_position_embeddings=64))
    yield "phi3-partial", t.Phi3Config, dict(sliding_window=None, partial_rotary_factor=0.75)
    yield "phi3-tied", t.Phi3Config, dict(sliding_window=None, tie_word_embeddings=True)
    sliding, full = "sliding_attention", "full_attention"
    yield "gemma3-pattern", t.Gemma3TextConfig, dict(
        gemma, num_hidden_layers=6, layer_types=[sliding, full, full, sliding, sliding, full])
    yield "gemma3-one-head", t.Gemma3TextConfig, dict(
        gemma, num_hidden_layers=4, num_key_value_heads=1)
    yield "gemma3-untied", t.Gemma3TextConfig, dict(
        gemma, num_hidden_layers=4, tie_word_embeddings=False)
    yield "gemma2-scalar", t.Gemma2Config, dict(
        gemma, num_hidden_layers=4, query_pre_attn_scalar=20, attn_logit_softcapping=3.0,
        final_logit_softcapping=7.0)
    yield "gemma2-no-cap", t.Gemma2Config, dict(
        gemma, num_hidden_layers=4, attn_logit_softcapping=None, final_logit_softcapping=None)
    yield "gemma2-pattern", t.Gemma2Config, dict(
        gemma, num_hidden_layers=4, layer_types=[full, sliding, sliding, full])
    yield "mistral-wide-heads", t.MistralConfig, dict(
        sliding_window=9, head_dim=40, tie_word_embeddings=True)
    yield "llama-attention-bias", llama, dict(attention_bias=True)
    yield "llama-mlp-bias", llama, dict(mlp_bias=True)
    yield "llama-wide-heads", llama, dict(head_dim=24)
    yield "llama-one-head", llama, dict(num_key_value_heads=1)
    yield "llama-yarn-scales", llama, yarn(mscale=0.707, mscale_all_dim=1.0)
    yield "llama-yarn-factor", llama, yarn(attention_factor=0.9)
    yield "llama-yarn-whole", llama, yarn(truncate=False)
    yield "llama-gelu", llama, dict(hidden_act="gelu")
    yield "llama-gelu-tanh", llama, dict(hidden_act="gelu_pytorch_tanh")
    yield "mixtral-window", t.MixtralConfig, dict(
        num_local_experts=4, num_experts_per_tok=2, sliding_window=6)
    yield "qwen3moe-four", t.Qwen3MoeConfig, dict(
        moe, num_experts_per_tok=4, norm_topk_prob=False, tie_word_embeddings=True)
    yield "phi2-quarter", t.PhiConfig, dict(
        num_key_value_heads=4, partial_rotary_factor=0.25, hidden_act="gelu_new")
    yield "phi2-grouped", t.PhiConfig, dict(
        num_key_value_heads=2, partial_rotary_factor=0.5, hidden_act="gelu_new")
    yield "gemma3-images", with_images, dict(gemma, num_hidden_layers=7)
    yield "qwen3moe-dense", t.Qwen3MoeConfig, dict(
        moe, num_hidden_layers=4, mlp_only_layers=[2], norm_topk_prob=True)
    yield "qwen3moe-sparse", t.Qwen3MoeConfig, dict(
        moe, num_hidden_layers=5, decoder_sparse_step=2, norm_topk_prob=True)
    yield "qwen3moe-none", t.Qwen3MoeConfig, dict(moe, mlp_only_layers=[0, 1, 2])
    yield "phi2-norms", t.PhiConfig, dict(
        num_key_value_heads=2, partial_rotary_factor=0.5, hidden_act="gelu_new",
        qk_layernorm=True)
    table = dict(hidden_act="gelu", max_position_embeddings=258, layer_norm_eps=1e-5)
    yield "qwen3moe-window", t.Qwen3MoeConfig, dict(moe, use_sliding_window=True, sliding_window=6)
    yield "mixtral-usual", t.MixtralConfig, dict(num_local_experts=8, num_experts_per_tok=2)
    wide = dict(num_key_value_heads=4, num_hidden_layers=4)
    yield "gemma2-usual", t.Gemma2Config, dict(wide, tie_word_embeddings=True)
    yield "gemma3-usual", t.Gemma3TextConfig, dict(wide, tie_word_embeddings=True)
    yield "qwen3-usual", t.Qwen3Config, dict()
    yield "roberta", t.RobertaConfig, dict(table, type_vocab_size=1, pad_token_id=1)
    yield "xlm-roberta", t.XLMRobertaConfig, dict(table, type_vocab_size=1, pad_token_id=1)
    # No text here has as many positions as the indexer chooses: layers see all of them.
    chosen = dict(
        num_key_value_heads=4, q_lora_rank=24, kv_lora_rank=32, qk_rope_head_dim=8,
        qk_nope_head_dim=16, v_head_dim=16, moe_intermediate_size=32, n_routed_experts=8,
        num_experts_per_tok=2, n_shared_experts=1, first_k_dense_replace=1, index_topk=64,
        index_n_heads=2, index_head_dim=16)
    yield "deepseek32", t.DeepseekV32Config, dict(chosen, n_group=4, topk_group=2)
    yield "glm5", t.GlmMoeDsaConfig, dict(chosen)
    yield "granite4-dense", t.GraniteMoeHybridConfig, dict(
        layer_types=["attention"] * 3, num_local_experts=0, num_experts_per_tok=0,
        shared_intermediate_size=112, position_embedding_type="rope", attention_multiplier=0.25,
        embedding_multiplier=3, residual_multiplier=0.5, logits_scaling=2)
    # The context that is declared is shorter than the one that YaRN makes.
    yield "qwen3-yarn-beyond", t.Qwen3Config, dict(
        head_dim=32, max_position_embeddings=20, rope_parameters=rope(
            "yarn", factor=4.0, original_max_position_embeddings=16))
    yield LAST_ROW, t.Qwen3Config, dict(head_dim=32, tie_word_embeddings=True)
    yield from encoders(gemma)
    yield from sparse(chosen)
    yield from hybrids()
    yield from balanced()
    lfm = dict(
        num_hidden_layers=4, layer_types=["conv", "conv", full, "conv"], num_dense_layers=1,
        num_experts=6, num_experts_per_tok=2, moe_intermediate_size=32)
    yield "lfm2moe", t.Lfm2MoeConfig, dict(lfm, tie_word_embeddings=True)
    yield "lfm2moe-raw", t.Lfm2MoeConfig, dict(
        lfm, use_expert_bias=False, norm_topk_prob=False, routed_scaling_factor=1.5)
    minimax = dict(
        head_dim=32, rotary_dim=16, rope_parameters=rope("default", partial_rotary_factor=0.5),
        intermediate_size=32, dense_intermediate_size=96, shared_intermediate_size=32,
        num_local_experts=6, num_experts_per_tok=2, mlp_layer_types=["dense", "sparse", "sparse"],
        index_n_heads=2, index_head_dim=32, index_block_size=4, index_topk_blocks=3,
        layer_types=[full] + ["indexed_attention"] * 2)
    yield "minimax3", minimax_with_images, dict(
        minimax, index_block_size=7, index_topk_blocks=2, layer_types=["indexed_attention"] * 3)
    yield "minimax3-published", minimax_with_images, minimax
    lfm3 = dict(num_hidden_layers=6, head_dim=32, sliding_window=8)
    yield "lfm3", t.Lfm3Config, dict(lfm3, tie_word_embeddings=True)
    yield "lfm3-plain", t.Lfm3Config, dict(lfm3, use_sandwich_norm=False, use_attention_gate=False)
    yield "glm4", t.Glm4Config, dict(head_dim=32)
    inkling = dict(
        num_hidden_layers=7, head_dim=16, swa_head_dim=16, swa_num_attention_heads=4,
        swa_num_key_value_heads=2, unpadded_vocab_size=258, sliding_window_size=6, d_rel=8,
        rel_extent=10, log_scaling_n_floor=12, log_scaling_alpha=0.5, intermediate_size=64,
        n_routed_experts=5, num_experts_per_tok=2, route_scale=2.0, qk_l2_clip_threshold=5.0,
        rel_l2_clip_threshold=4.0, mlp_gate_softcap=2.0, mlp_up_softcap=3.0,
        final_logit_softcapping=8.0, n_layers_per_attn_res_block=2,
        layer_types=["hybrid_sliding", "hybrid"] * 3 + ["hybrid_sliding"])
    loop = dict(inkling, loop_layer_index_start=2, loop_layer_index_end=6, loop_gate_rank=8)
    yield "inkling2", inkling_with_images, inkling
    yield "inkling2-loop", inkling_with_images, loop
    yield "inkling2-nvfp4", inkling_with_images, dict(loop, loop_num_passes=2)


def encoders(gemma):
    """Encoders that are not BERT. Their windows are narrower than the longer text."""
    t = transformers
    yield "modernbert", t.ModernBertConfig, dict(
        num_hidden_layers=5, num_key_value_heads=4, local_attention=8, cls_token_id=256,
        sep_token_id=257)
    yield "modernbert-bias", t.ModernBertConfig, dict(
        num_hidden_layers=4, num_key_value_heads=4, local_attention=6, cls_token_id=256,
        sep_token_id=257, norm_bias=True, attention_bias=True, mlp_bias=True,
        hidden_activation="silu")
    yield "nomic", t.NomicBertConfig, dict(num_key_value_heads=4, pad_token_id=0)
    yield OLD_NOMIC, t.NomicBertConfig, dict(
        num_key_value_heads=4, pad_token_id=0, rope_parameters=rope("default"))
    both = dict(gemma, num_hidden_layers=7, use_bidirectional_attention=True)
    yield "gemma3-encoder", t.Gemma3TextConfig, both
    yield WITH_DENSE, t.Gemma3TextConfig, both


def sparse(latent: dict[str, Any]) -> Iterator[tuple[str, Any, dict[str, Any]]]:
    """Models whose indexers drop most positions of the longer texts."""
    t = transformers
    # With few heads, many positions score exactly 0, and PyTorch breaks ties in no fixed order.
    latent = dict(latent, index_topk=8, index_n_heads=16)
    yield "deepseek32-sparse", t.DeepseekV32Config, dict(latent, n_group=4, topk_group=2)
    yield "glm5-sparse", t.GlmMoeDsaConfig, latent
    yield "glm52", t.GlmMoeDsaConfig, dict(
        latent, num_hidden_layers=5, indexer_types=["full", "shared", "shared", "full", "shared"])
    qwen = dict(
        num_hidden_layers=4, layer_types=["linear_attention", "full_attention"] * 2, head_dim=32,
        rope_parameters=rope("default", partial_rotary_factor=0.25, mrope_section=[2, 1, 1]),
        linear_key_head_dim=16, linear_value_head_dim=16, linear_num_key_heads=2,
        linear_num_value_heads=4, hc_lowrank=24, indexer_n_heads=16, indexer_kv_heads=1,
        indexer_head_dim=16, indexer_budget=8, indexer_compress_ratio=4)
    yield "qwen4", t.Qwen4TextConfig, dict(qwen, hc_count=3, indexer_compress_ratio=2)
    # The longest text contains this end token, at which n-grams stop.
    experts = dict(
        qwen, num_experts=5, num_experts_per_tok=2, moe_intermediate_size=32,
        shared_expert_intermediate_size=32, output_gate_type="sigmoid", heads_per_ngram=2,
        ngram_vocab_size_base=50, split_ngram_parts=4, make_ngram_vocab_size_divisible_by=20,
        eos_token_id=192)
    yield "qwen4-moe", t.Qwen4MoeTextConfig, dict(experts, ple_layer_ids=[3], ple_embed_dim=48)
    yield "qwen4exp", t.Qwen4ExpTextConfig, dict(experts, ple_layer_ids=[1])


def hybrids() -> Iterator[tuple[str, Any, dict[str, Any]]]:
    """Models with Mamba-2 layers, and models in NVFP4."""
    t = transformers
    nemotron = dict(
        head_dim=24, ssm_state_size=16, mamba_num_heads=8, mamba_head_dim=16, n_groups=2,
        time_step_min=1e-9, n_routed_experts=6, moe_intermediate_size=64, routed_scaling_factor=2.5,
        moe_shared_expert_intermediate_size=128, hybrid_override_pattern="MEM*EME")
    yield "nemotron", t.NemotronHConfig, dict(nemotron, moe_latent_size=48, n_group=2)
    yield "nemotron-dense", t.NemotronHConfig, dict(nemotron, hybrid_override_pattern="M-M*-M-M")
    yield "nemotron-published", t.NemotronHConfig, dict(nemotron, moe_latent_size=32)
    yield "nemotron-nvfp4", t.NemotronHConfig, nemotron
    yield "nemotron-fp8", t.NemotronHConfig, nemotron
    yield "qwen3-nvfp4", t.Qwen3Config, dict(head_dim=32, intermediate_size=128)
    granite = dict(
        attention_multiplier=0.25, embedding_multiplier=3, residual_multiplier=0.5, logits_scaling=2)
    yield "granite3-experts", t.GraniteMoeConfig, dict(granite, num_local_experts=5)
    granite.update(
        num_hidden_layers=4, mamba_n_heads=8, mamba_d_state=24, position_embedding_type="nope",
        layer_types=["linear_attention", "full_attention", "linear_attention", "linear_attention"])
    yield "granite4-hybrid", t.GraniteMoeHybridConfig, dict(
        granite, num_local_experts=0, num_experts_per_tok=0, shared_intermediate_size=96)
    yield "granite4-experts", t.GraniteMoeHybridConfig, dict(
        granite, num_local_experts=5, intermediate_size=32, shared_intermediate_size=48)


def balanced() -> Iterator[tuple[str, Any, dict[str, Any]]]:
    """Models with balanced hyper-connections. Their indexers drop most of the longer texts."""
    t = transformers
    both = dict(
        num_hidden_layers=4, q_lora_rank=32, moe_intermediate_size=64, n_routed_experts=6,
        num_experts_per_tok=2, index_n_heads=16, index_head_dim=16, swiglu_limit=1.5)
    glm = dict(
        both, num_key_value_heads=4, kv_lora_rank=32, v_head_dim=24, qk_nope_head_dim=16,
        layer_types=["linear_attention", "full_attention"] * 2, index_topk=8, index_kpool=4,
        mlp_layer_types=["dense"] + ["sparse"] * 3, linear_head_dim=16, linear_num_heads=4)
    yield "glm53", glm_with_images, dict(glm, hc_mult=3, index_kpool=2, linear_num_heads=3)
    yield "glm53-published", glm_with_images, glm
    sparse, heavy = "compressed_sparse_attention", "heavily_compressed_attention"
    deepseek = dict(
        both, num_key_value_heads=1, head_dim=32, partial_rotary_factor=0.25, sliding_window=6,
        o_groups=2, o_lora_rank=32, index_topk=3, mlp_layer_types=["hash_moe"] * 2 + ["moe"] * 2,
        layer_types=["sliding_attention", sparse, heavy, sparse], intermediate_size=64,
        rope_parameters=dict(rope_type="yarn", factor=4.0, original_max_position_embeddings=64))
    yield "deepseek4", t.DeepseekV4Config, dict(
        deepseek, hc_mult=2, compress_rates={sparse: 4, heavy: 10})
    yield "deepseek4-published", t.DeepseekV4Config, deepseek
    yield "deepseek4-fp8", t.DeepseekV4Config, deepseek


def glm_with_images(**fields: Any) -> Any:
    """GLM-5.3-Flash exists only with a vision encoder."""
    vision = dict(depth=1, hidden_size=16, num_heads=2, intermediate_size=16, out_hidden_size=64,
                  projection_intermediate_size=16)
    return transformers.Glm5NextConfig(text_config=fields, vision_config=vision)


def minimax_with_images(**fields: Any) -> Any:
    vision = dict(hidden_size=16, intermediate_size=16, num_hidden_layers=1, num_attention_heads=2)
    return transformers.MiniMaxM3VLConfig(
        text_config=fields, vision_config=vision, projector_hidden_size=16)


def inkling_with_images(**fields: Any) -> Any:
    """Only with its vision encoder is Inkling saved under the published tensor names."""
    vision = dict(hidden_size=16, num_hidden_layers=1, num_attention_heads=2, text_hidden_size=64)
    is_looped = "loop_gate_rank" in fields
    kind = transformers.Inkling2LoopConfig if is_looped else transformers.Inkling2Config
    return kind(text_config=fields, vision_config=vision)


def draw_routing(model: Any, seed: int) -> None:
    """Fills the routers' selection biases and tables of experts, which are not parameters."""
    generator = torch.Generator().manual_seed(seed)
    for name, buffer in sorted(model.named_buffers()):
        if name.endswith(("e_score_correction_bias", "expert_bias")):
            buffer.copy_((0.1 * torch.randn(buffer.shape, generator=generator)).bfloat16())
        elif name.endswith("tid2eid"):
            order = torch.rand(len(buffer), model.config.n_routed_experts, generator=generator)
            buffer.copy_(order.argsort()[:, :buffer.shape[1]])


def with_images(**fields):
    """A gemma 3 that reads images as well; what is as usual is left out of its part about text."""
    vision = dict(hidden_size=16, intermediate_size=16, num_hidden_layers=1,
                  num_attention_heads=2, image_size=28, patch_size=14)
    return transformers.Gemma3Config(
        text_config=dict(fields, head_dim=256, num_key_value_heads=4), vision_config=vision,
        mm_tokens_per_image=4)


def leave_out_what_is_usual(path):
    """As the published files of gemma 3 have it."""
    config = json.loads(path.read_text())
    for key in ["head_dim", "num_key_value_heads", "rms_norm_eps", "hidden_activation",
                "layer_types", "rope_parameters"]:
        del config["text_config"][key]
    path.write_text(json.dumps(config))


def randomise(model, seed):
    """Weights that keep rows of about unit size, so that every part of the model shows."""
    generator = torch.Generator().manual_seed(seed)
    with torch.no_grad():
        for name, weight in sorted(model.named_parameters()):
            noise = torch.randn(weight.shape, generator=generator)
            if "norm" in name.lower():
                kind = model.config.model_type
                zero = "gemma" in kind or "minimax" in kind or name.endswith("bias") or (
                    "qwen4" in kind and "linear_attn" not in name)
                value = (0.0 if zero else 1.0) + 0.25 * noise
            elif weight.dim() == 1:
                value = 0.25 * noise
            elif "embed" in name:
                value = noise
            else:
                value = noise * 1.5 / math.sqrt(weight.shape[-1])
            weight.copy_(value.to(torch.bfloat16).float())


def tokenizer():
    """256 bytes and two special pieces, with no merges."""
    from tokenizers import Tokenizer, decoders, models, pre_tokenizers
    alphabet = bytes_to_unicode()
    vocabulary = {alphabet[byte]: byte for byte in range(256)}
    made = Tokenizer(models.BPE(vocab=vocabulary, merges=[]))
    made.pre_tokenizer = pre_tokenizers.ByteLevel(add_prefix_space=False)
    made.decoder = decoders.ByteLevel()
    made.add_special_tokens(["<s>", "</s>"])
    return made


def bytes_to_unicode():
    """GPT-2's alphabet: printable bytes stand for themselves, others for code points from 256."""
    printable = [*range(33, 127), *range(161, 173), *range(174, 256)]
    others = [byte for byte in range(256) if byte not in printable]
    return {**{byte: chr(byte) for byte in printable},
            **{byte: chr(256 + index) for index, byte in enumerate(others)}}


def decoder_reference(model, generator):
    cases = []
    for length in (6, 20, 48):
        ids = torch.randint(0, 256, (length,), generator=generator).tolist()
        with torch.no_grad():
            logits = model(input_ids=torch.tensor([ids]), use_cache=False).logits[0].float()
        case = dict(ids=ids, logits=[[round(v, 6) for v in row] for row in logits.tolist()])
        if length == 6:
            greedy, margins = list(ids), []
            for _ in range(20):
                with torch.no_grad():
                    last = model(input_ids=torch.tensor([greedy]), use_cache=False).logits[0, -1]
                best = torch.topk(last, 2).values
                margins.append(float(best[0] - best[1]))
                greedy.append(int(last.argmax()))
            safe = next((i for i, m in enumerate(margins) if m < 0.02), len(margins))
            case.update(greedy=greedy[length:], safe_steps=safe)
        cases.append(case)
    return dict(cases=cases)


LAST_ROW = "qwen3-embedding"
OLD_NOMIC = "nomic-old"
WITH_DENSE = "embeddinggemma"


def write_old_nomic(path):
    """The configuration as the repositories of nomic-embed-text have it."""
    config = json.loads(path.read_text())
    path.write_text(json.dumps(dict(
        model_type="nomic_bert", architectures=["NomicBertModel"],
        activation_function="swiglu", causal=False, mlp_fc1_bias=False, mlp_fc2_bias=False,
        rotary_emb_interleaved=False, rotary_emb_scale_base=None,
        vocab_size=config["vocab_size"], n_embd=config["hidden_size"],
        n_inner=config["intermediate_size"], n_layer=config["num_hidden_layers"],
        n_head=config["num_attention_heads"], n_positions=8192, max_trained_positions=2048,
        layer_norm_epsilon=config["layer_norm_eps"], rotary_emb_base=10000,
        rotary_emb_fraction=1.0, prenorm=False, qkv_proj_bias=False, type_vocab_size=2)))


def write_dense(folder, width, generator):
    """Two matrices behind the pooling, as sentence-transformers have them."""
    modules = [dict(type="sentence_transformers.models." + kind, path=path) for kind, path in [
        ("Transformer", ""), ("Pooling", "1_Pooling"), ("Dense", "2_Dense"), ("Dense", "3_Dense"),
        ("Normalize", "4_Normalize")]]
    (folder / "modules.json").write_text(json.dumps(modules))
    (folder / "1_Pooling").mkdir(exist_ok=True)
    (folder / "1_Pooling/config.json").write_text('{"pooling_mode_mean_tokens": true}')
    matrices = []
    for path, rows, columns in [("2_Dense", 3 * width, width), ("3_Dense", width, 3 * width)]:
        weight = torch.randn(rows, columns, generator=generator) / math.sqrt(columns)
        matrices.append(weight.to(torch.bfloat16).float())
        (folder / path).mkdir(exist_ok=True)
        safetensors.torch.save_file(
            {"linear.weight": matrices[-1]}, folder / path / "model.safetensors")
        (folder / path / "config.json").write_text(json.dumps(dict(
            in_features=columns, out_features=rows, bias=False,
            activation_function="torch.nn.modules.linear.Identity")))
    return matrices


def encoder_reference(model, generator, is_last_row=False, matrices=()):
    cases = []
    for length in (3, 17):
        # Without the padding, which has no position of its own in RoBERTa.
        ids = torch.randint(4, 256, (length,), generator=generator).tolist()
        with torch.no_grad():
            rows = model(input_ids=torch.tensor([ids])).last_hidden_state[0]
        mean = rows[-1] if is_last_row else rows.mean(0)
        for matrix in matrices:
            mean = matrix @ mean
        cases.append(dict(ids=ids, embedding=(mean / mean.norm()).tolist()))
    return dict(cases=cases)


# Fields that files of these models leave out: each is what its configuration class has as usual.
LEFT_OUT = {
    "mixtral-usual": [
        "rms_norm_eps", "rope_parameters", "num_local_experts", "num_experts_per_tok",
        "hidden_act"],
    "gemma2-usual": [
        "head_dim", "query_pre_attn_scalar", "num_key_value_heads", "rms_norm_eps",
        "sliding_window", "attn_logit_softcapping", "final_logit_softcapping", "layer_types"],
    "gemma3-usual": [
        "head_dim", "query_pre_attn_scalar", "num_key_value_heads", "rms_norm_eps",
        "sliding_window", "rope_parameters", "layer_types"],
    "qwen3-usual": ["head_dim", "rms_norm_eps", "rope_parameters"],
}


def leave_out(path, keys):
    config = json.loads(path.read_text())
    path.write_text(json.dumps({key: config[key] for key in config if key not in keys}))


def make(folder, index, name, configuration, fields):
    config = configuration(**{**COMMON, **fields})
    config._attn_implementation = "eager"
    encoder = (
        name == LAST_ROW or getattr(config, "use_bidirectional_attention", False)
        or config.model_type in ("bert", "roberta", "xlm-roberta", "modernbert", "nomic_bert"))
    kind = transformers.AutoModel if encoder else transformers.AutoModelForCausalLM
    if configuration in (glm_with_images, minimax_with_images, inkling_with_images):
        kind = transformers.AutoModelForImageTextToText
    model = kind.from_config(config, attn_implementation="eager").float().eval()
    randomise(model, 1_000 + index)
    if config.model_type in ("nemotron_h", "glm5_next", "deepseek_v4", "lfm2_moe", "minimax_m3_vl",
                             "inkling2", "inkling2_loop"):
        draw_routing(model, index)
    generator = torch.Generator().manual_seed(7)
    target = folder / name
    target.mkdir(parents=True, exist_ok=True)
    matrices = write_dense(target, config.hidden_size, generator) if name == WITH_DENSE else ()
    reference = (
        encoder_reference(model, generator, name == LAST_ROW, matrices) if encoder
        else decoder_reference(model, generator))
    model.to(torch.bfloat16).save_pretrained(target, safe_serialization=True)
    if name in reference_published.FORMS:
        model = reference_published.rewrite(name, target, kind)
        reference = decoder_reference(model, generator.manual_seed(7))
    if configuration is with_images:
        leave_out_what_is_usual(target / "config.json")
    leave_out(target / "config.json", LEFT_OUT.get(name, []))
    if name == OLD_NOMIC:
        write_old_nomic(target / "config.json")
    tokenizer().save(str(target / "tokenizer.json"))
    if name == LAST_ROW:
        # As sentence-transformers have it.
        (target / "1_Pooling").mkdir(exist_ok=True)
        (target / "1_Pooling/config.json").write_text('{"pooling_mode_lasttoken": true}')
    reference["transformers"] = transformers.__version__
    (target / "reference.json").write_text(json.dumps(reference))
    print(name, "greedy" if not encoder else "", reference["cases"][0].get("safe_steps", ""))


def main():
    folder = pathlib.Path(sys.argv[1])
    for index, (name, configuration, fields) in enumerate(models()):
        if len(sys.argv) < 3 or name in sys.argv[2:]:
            make(folder, index, name, configuration, fields)


main()
