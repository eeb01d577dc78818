extension FieldRule {
    /// The fields that are accepted without effect, and without a report.
    static let harmless: [FieldRule] = [
        FieldRule(
            .harmless,
            """
            stream stream_options.include_usage stream_options.continuous_usage_stats logprobs \
            top_logprobs prompt_logprobs return_token_ids return_tokens_as_token_ids cache_control
            """, .counting, "Nothing is generated."),
        FieldRule(
            .harmless,
            """
            user metadata client_metadata safety_identifier request_id session_id user_profile_id \
            workspace_id billing_policy betas access_programs
            """, .all,
            "They identify the caller or the request to a provider."),
        FieldRule(
            .harmless,
            """
            service_tier speed priority inference_geo server_timeout_minutes id_slot prediction \
            backend_sampling stream_interval sse_ping_interval t_max_prompt_ms \
            stream_options.include_obfuscation
            """, .all,
            "They choose where, when or how fast the same response is computed and sent."),
        FieldRule(
            .harmless, "store storage_routing background_options", .all,
            "No response is stored."),
        FieldRule(
            .harmless,
            """
            prompt_cache_key prompt_cache_retention prompt_cache_options.mode \
            prompt_cache_options.ttl prompt_cache_options.comparison_response_id cache_prompt \
            n_cache_reuse cache_salt
            """, .all,
            """
            The [prompt cache](rules/prompt-cache.md) is always on, and changes no output. It is \
            separate for each API key, so give each tenant one.
            """),
        FieldRule(
            .harmless,
            """
            verbose timings_per_token return_progress diagnostics return_weight_versions \
            routed_experts_prompt_start return_token_offsets mm_payload return_mm_kwargs
            """, .all,
            "They ask for diagnostics, which the response lacks."),
        FieldRule(
            .harmless, "response_fields", [.openAI, .responses],
            "The response has all of its fields."),
        FieldRule(
            .harmless, "stream_options.include_usage", [.llamaCpp, .responses],
            "The stream always ends with the usage."),
        FieldRule(
            .harmless,
            """
            reasoning.summary reasoning.generate_summary thinking.display thinking.block_binding \
            reasoning_control
            """, .all,
            "Reasoning is returned in full, and is never encrypted or signed."),
        FieldRule(
            .harmless, "fallbacks fallback_credit_token max_tool_calls image", .all,
            "There are no policy refusals, hosted tools or compressed images."),
        FieldRule(
            .harmless, "n_keep num_keep n_discard shift truncation_side",
            [.sampled, .ollama, .rerank],
            "The context never shifts: a response ends when it is full."),
        FieldRule(
            .harmless,
            """
            mirostat_tau mirostat_eta dynatemp_exponent adaptive_decay grammar_lazy \
            grammar_triggers grammar_type
            """, .sampled,
            "They are settings of features that are refused."),
        FieldRule(
            .harmless,
            "structured_outputs.whitespace_pattern structured_outputs.disable_any_whitespace",
            .sampled, "They concern only the whitespace between the values of JSON."),
        FieldRule(
            .harmless, "spaces_between_special_tokens", .sampled,
            "Decoding adds no spaces, as with vLLM's usual tokenizers."),
        FieldRule(
            .harmless, "structured_outputs.disable_additional_properties", .sampled,
            "Unlisted properties are generated only if the schema allows them explicitly."),
        FieldRule(
            .harmless, "reasoning_format include_reasoning continue_final_message",
            [.completions, .llamaCpp],
            "They apply only to chats."),
        FieldRule(
            .harmless,
            """
            num_ctx num_batch num_gpu main_gpu num_thread use_mmap use_mlock numa low_vram f16_kv \
            logits_all vocab_only embedding_only penalize_newline draft_num_predict
            """, .options,
            "The mesh manages the hardware, and a model always has its whole context."),
        FieldRule(
            .harmless, "runner ttl", .all,
            "The same."),
        FieldRule(
            .harmless, "options keep_alive", [.ollamaEmbeddings, .ollamaModel],
            "The same."),
        FieldRule(
            .harmless,
            "all_manifests system template insecure username password stream", .ollamaModel,
            "A model is only looked up."),
        FieldRule(
            .harmless,
            """
            add_generation_prompt continue_final_message chat_template chat_template_kwargs \
            media_io_kwargs mm_processor_kwargs
            """, .embeddings,
            "They apply only to `messages`, which is refused."),
        FieldRule(
            .harmless, "max_chunks_per_doc", .rerank,
            "Only the start of a long document is scored."),
    ]
}
