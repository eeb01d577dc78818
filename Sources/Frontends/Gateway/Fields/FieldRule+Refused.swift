import Chats
import JSON

extension FieldRule {
    /// The fields that would change the output on other servers, but are not supported.
    static let refused: [FieldRule] = [
        FieldRule(
            .refused(unless: .only(.integer(1))), "typical_p typ_p tfs_z length_penalty", .sampled,
            "use temperature, top_k, top_p and min_p instead"),
        FieldRule(
            .refused(unless: .off), "mirostat dynatemp_range top_a", .sampled,
            "use temperature, top_k, top_p and min_p instead"),
        FieldRule(
            .refused(unless: .atMost(0)), "top_n_sigma", .sampled,
            "use temperature, top_k, top_p and min_p instead"),
        FieldRule(
            .refused(unless: .negative), "adaptive_target", .sampled,
            "use temperature, top_k, top_p and min_p instead"),
        FieldRule(
            .refused(unless: .atMost(1)), "min_keep", .sampled,
            "loosen top_p or min_p instead"),
        FieldRule(
            .refused(unless: .off), "use_beam_search", .sampled,
            "request 'n' completions and choose one"),
        FieldRule(
            .refused(unless: .atMost(1)), "n n_cmpl", [.responses, .messages],
            "send several requests"),
        FieldRule(
            .refused(unless: .off), "stop_regex", .sampled,
            "pass strings in 'stop'"),
        FieldRule(
            .refused(unless: .off), "include_stop_str_in_output no_stop_trim", .sampled,
            "append the stop string in the client"),
        FieldRule(
            .refused(unless: .off), "repetition_detection", .sampled,
            "limit the response with 'max_tokens', or use DRY"),
        FieldRule(
            .refused(unless: .off), "n_indent t_max_predict_ms",
            [.openAI, .responses, .completion],
            "it is available on /infill"),
        FieldRule(
            .refused(unless: .off), "allowed_token_ids", .sampled,
            "constrain the output with 'structured_outputs'"),
        FieldRule(
            .refused(unless: .off), "bad_words", .sampled,
            "ban their tokens with 'logit_bias'"),
        FieldRule(
            .refused(unless: .off),
            """
            grammar guided_grammar ebnf structured_outputs.grammar \
            structured_outputs.structural_tag
            """, .sampled,
            "use a JSON Schema, a regular expression or choices in 'structured_outputs'"),
        FieldRule(
            .refused(unless: .off), "continue_final_message", .responses,
            "use /v1/chat/completions"),
        FieldRule(
            .refused(unless: .off),
            """
            thinking.budget_tokens reasoning.max_tokens thinking_token_budget \
            thinking_budget_tokens thinking_budget reasoning_budget_tokens
            """, [.completions, .llamaCpp], "only a chat has reasoning"),
        FieldRule(
            .refused(unless: .off), "truncate_prompt_tokens", .sampled,
            "shorten the prompt"),
        FieldRule(
            .refused(unless: .off), "chat_template", .sampled,
            "set it with bored serve --chat-template"),
        FieldRule(
            .refused(unless: .off), "template", .ollamaGenerate,
            "use bored serve --chat-template, or send a formatted prompt with 'raw': true"),
        FieldRule(
            .refused(unless: .off), "documents", .sampled,
            "put them in a message"),
        FieldRule(
            .refused(unless: .off), "personality", .responses,
            "describe it in 'instructions'"),
        FieldRule(
            .refused(unless: .off), "prompt_embeds", .completions,
            "send text or token IDs"),
        FieldRule(
            .refused(unless: .off), "mm_processor_kwargs media_io_kwargs", [.sampled, .rerank],
            "size images with bored serve --image-tokens"),
        FieldRule(
            .refused(unless: .off), "lora", .sampled,
            "import the adapter as a model, and name that in 'model'"),
        FieldRule(
            .refused(unless: .off), "echo", [.chat, .responses, .llamaCpp],
            "prepend the text in the client"),
        FieldRule(
            .refused(unless: .off), "preserved_tokens", .sampled,
            "set 'skip_special_tokens' to false"),
        FieldRule(
            .refused(unless: .off), "n_probs post_sampling_probs logprob_token_ids", .sampled,
            "use 'logprobs' on /v1/completions or /v1/chat/completions"),
        FieldRule(
            .refused(unless: .off), "logprobs", [.llamaCpp, .responses],
            "use 'logprobs' on /v1/completions or /v1/chat/completions"),
        FieldRule(
            .refused(unless: .off), "return_tokens", [.openAI, .responses],
            "use 'return_token_ids' on /v1/completions or /v1/chat/completions"),
        FieldRule(
            .refused(unless: .off),
            "return_prompt_text enable_response_messages _debug_render_only", [.sampled, .ollama],
            "send the chat to /apply-template"),
        FieldRule(
            .refused(unless: .only(.string("auto"), .string("deepseek"), .string("parsed"))),
            "reasoning_format", [.chat, .responses],
            "reasoning is returned in a field of its own, unless 'include_reasoning' is false"),
        FieldRule(
            .refused(unless: .off),
            """
            reasoning_budget_message reasoning_budget_start_tag reasoning_budget_end_tag \
            reasoning_budget_end_tags
            """, .sampled,
            "a budget ends reasoning with the model's own delimiter"),
        FieldRule(
            .refused(unless: .only(.string("standard"))), "reasoning.mode", .sampled,
            "set the effort instead"),
        FieldRule(
            .refused(unless: .off), "reasoning.experimental output_config.task_budget", .sampled,
            "limit each response's tokens instead"),
        FieldRule(
            .refused(unless: .off), "prompt_cache_options.prewarm", .sampled,
            "ask for one token instead"),
        FieldRule(
            .refused(unless: .never), "audio", .chat,
            "only text output is available"),
        FieldRule(
            .refused(unless: .only(.array([.string("text")]), .array([]))), "modalities", .chat,
            "only text output is available"),
        FieldRule(
            .refused(unless: .off), "functions function_call", .chat,
            "use 'tools' and 'tool_choice' instead"),
        FieldRule(
            .refused(unless: .never), "moderation", [.chat, .responses],
            "this server does no moderation"),
        FieldRule(
            .refused(unless: .never), "web_search_options", .chat,
            "this server can't search the web; provide a tool that does"),
        FieldRule(
            .refused(unless: .off), "container", .messages,
            "this server has no containers"),
        FieldRule(
            .refused(unless: .off), "mcp_servers", .messages,
            "connect to them from the client and pass their tools in 'tools'"),
        FieldRule(
            .refused(unless: .off), "previous_response_id conversation previous_input_messages",
            .responses,
            "this server is stateless; send the whole conversation in 'input'"),
        FieldRule(
            .refused(unless: .off), "background", .responses,
            "this server is stateless; send the whole conversation and wait for the response"),
        FieldRule(
            .refused(unless: .off), "prompt", .responses,
            "this server stores no prompts; send 'instructions' and 'input'"),
        FieldRule(
            .refused(unless: .off), "thread", .messages,
            "this server is stateless; send the whole conversation in 'messages'"),
        FieldRule(
            .refused(unless: .only(.members(["type": .string("disabled")]))), "resumption",
            .messages,
            "end the chat with the assistant message to continue"),
        FieldRule(
            .refused(unless: .off), "context", .ollamaGenerate,
            "send the conversation to /api/chat"),
        FieldRule(
            .refused(unless: .off), "context_management", .responses,
            "shorten the history in the client"),
        FieldRule(
            .refused(unless: .never), "compaction", .messages,
            "shorten the history in the client"),
        FieldRule(
            .refused(unless: .off),
            "watermarking vllm_xargs extra_params kv_transfer_params ec_transfer_params", .sampled,
            "it controls another server's internals; leave it out"),
        FieldRule(
            .refused(unless: .off), "messages content", .embeddings,
            "send strings in 'input'"),
        FieldRule(
            .refused(unless: .only(.bool(true))), "use_activation normalize add_special_tokens",
            [.embeddings, .rerank],
            "inputs and results are always prepared as the model's publisher specifies"),
        FieldRule(
            .refused(unless: .only(.integer(2))), "embd_normalize", .embeddings,
            "embeddings always have a Euclidean length of 1"),
        FieldRule(
            .refused(unless: .only(.string("do_not_pad"))), "padding", [.embeddings, .rerank],
            "texts are never padded"),
        FieldRule(
            .refused(unless: .only(.string("right"))), "truncation_side", .embeddings,
            "a long text loses its end"),
        FieldRule(
            .refused(unless: .only(.string("float32"), .string("native"), .string("little"))),
            "embed_dtype endianness", .embeddings,
            "convert the little-endian Float32 values in the client"),
        FieldRule(
            .refused(unless: .off), "texts return_text", .rerank,
            "use 'documents' and 'return_documents'"),
        FieldRule(
            .refused(unless: .off), "max_tokens_per_query", .rerank,
            "shorten the query"),
        FieldRule(
            .refused(unless: .off), "chat_template_kwargs", .rerank,
            "use 'instruction'"),
    ]
}
