extension FieldRule {
    /// The fields that have their effect.
    static let honored: [FieldRule] = [
        FieldRule(
            .honored, "model", .all.subtracting(.options),
            """
            A model's name, repository or digest. Ollama's routes require one, and so do \
            embeddings and reranking if the server has several such models.
            """),
        FieldRule(
            .honored, "name", [.ollama, .ollamaEmbeddings, .ollamaModel],
            "The older name of `model`."),
        FieldRule(
            .honored, "messages", [.chat, .messages, .ollamaChat],
            "The [chat](http-api.md#chat-history)."),
        FieldRule(
            .honored, "prompt",
            [.completions, .llamaCpp, .ollamaGenerate, .ollamaOlderEmbed, .tokenize],
            "Text. A completion also takes token IDs, or a list of prompts."),
        FieldRule(
            .honored, "input", [.responses, .embeddings, .ollamaEmbed],
            "The conversation, or the texts to embed."),
        FieldRule(
            .honored, "instructions", .responses,
            "The system message."),
        FieldRule(
            .honored, "system", [.messages, .ollamaGenerate],
            "The system message."),
        FieldRule(
            .honored, "images raw", .ollamaGenerate,
            "[Images](http-api.md#images), and a switch that skips the chat template."),
        FieldRule(
            .honored, "suffix", [.completions, .ollamaGenerate],
            "The text after a [gap to fill](http-api.md#fill-in-the-middle)."),
        FieldRule(
            .honored,
            "input_prefix input_suffix input_extra n_indent t_max_predict_ms", .infill,
            "See [Fill-in-the-middle](http-api.md#fill-in-the-middle)."),
        FieldRule(
            .honored, "tools tool_choice", [.chat, .responses, .messages, .ollamaChat],
            """
            Work with every model, even those not trained for tool calls. Forced calls are \
            constrained to the tool's schema.
            """),
        FieldRule(
            .honored, "parallel_tool_calls", [.chat, .responses, .ollamaChat],
            "With `false`, a response has at most one call."),
        FieldRule(
            .honored, "chat_template_kwargs", [.chat, .responses, .messages, .ollama],
            #"Variables for the chat template, such as `{"enable_thinking": false}`."#),
        FieldRule(
            .honored, "add_generation_prompt continue_final_message", .chat,
            """
            Whether the model starts a message, or \
            [continues](http-api.md#continuing-an-assistant-message) the last.
            """),
        FieldRule(
            .honored, "add_special_tokens", [.sampled, .tokenize],
            """
            Whether the tokenizer adds its start token. By default it does to text, and not to a \
            chat, whose template has one.
            """),
        FieldRule(
            .honored, "truncate", [.ollama, .embeddings, .ollamaEmbed, .rerank],
            "With `false`, input beyond the context is rejected instead of shortened."),
        FieldRule(
            .honored, "truncation", [.responses, .rerank],
            """
            With `auto`, a chat beyond the context loses its oldest messages. In reranking, the \
            same as `truncate`.
            """),
        FieldRule(
            .honored, "max_tokens max_completion_tokens n_predict",
            [.openAI, .responses, .messages, .llamaCpp],
            """
            The most tokens to generate. Defaults to the rest of the context, or to 16 for \
            `/v1/completions`.
            """),
        FieldRule(
            .honored, "max_output_tokens", .responses,
            "The same."),
        FieldRule(
            .honored, "num_predict", .options,
            "The same."),
        FieldRule(
            .honored, "min_tokens min_new_tokens", .sampled,
            """
            Until the response has so many tokens, stop tokens are ruled out, and stop strings \
            don't count. A structured output still ends when it is complete.
            """),
        FieldRule(
            .honored, "ignore_eos", .sampled,
            """
            Rules out the model's end-of-sequence tokens, as llama.cpp does. vLLM generates them \
            and goes on.
            """),
        FieldRule(
            .honored, "stop", .sampled.subtracting(.messages),
            """
            Strings that end the response. They are not part of it, and don't count in reasoning.
            """),
        FieldRule(
            .honored, "stop_sequences", .messages,
            "The same."),
        FieldRule(
            .honored, "stop_token_ids", .sampled,
            "Further tokens that end the response. They are not part of it."),
        FieldRule(
            .honored, "n n_cmpl", [.openAI, .llamaCpp],
            "The number of responses to each prompt. They get consecutive seeds."),
        FieldRule(
            .honored, "best_of", .completions,
            "Must equal `n`."),
        FieldRule(
            .honored, "seed", .sampled,
            """
            Random if absent or -1. `/v1/chat/completions` returns the value used as `seed`. Write \
            seeds of 2^63 and above as strings.
            """),
        FieldRule(
            .honored, "temperature top_p top_k min_p", .sampled,
            """
            Default to the model's recommended values, or else to 0.7, 0.9 and off. The \
            temperature applies first, as in vLLM.
            """),
        FieldRule(
            .honored,
            "repetition_penalty repeat_penalty frequency_penalty presence_penalty", .sampled,
            "The first two count the prompt too, and the others only the response."),
        FieldRule(
            .honored, "repeat_last_n", .sampled,
            """
            Those penalties count only so many of the latest tokens. 0 switches them off. The \
            default is -1, for all.
            """),
        FieldRule(
            .honored,
            "dry_multiplier dry_base dry_allowed_length dry_penalty_last_n dry_sequence_breakers",
            .sampled,
            """
            DRY, which penalizes repeated passages. The defaults are llama.cpp's: off, 1.75, 2, \
            64, and a line feed, colon, quotation mark and asterisk.
            """),
        FieldRule(
            .honored, "xtc_probability xtc_threshold", .sampled,
            """
            XTC, which at times rules out the likeliest tokens. It is off by default, with a \
            threshold of 0.1.
            """),
        FieldRule(
            .honored, "samplers", .sampled,
            """
            Switches off the samplers that it does not list. Those in use must be in llama.cpp's \
            default order, and the temperature applies first wherever it is listed. A list with \
            another name, such as llama.vim's `infill`, is reported as ignored.
            """),
        FieldRule(
            .honored, "logit_bias", .sampled,
            """
            From -100 to 100 for each token ID, as an object or a list of pairs. `false` rules a \
            token out. IDs outside the vocabulary are rejected.
            """),
        FieldRule(
            .honored, "response_format", [.openAI, .responses, .llamaCpp],
            """
            `json_object` or `json_schema`; see [Structured \
            outputs](http-api.md#structured-outputs).
            """),
        FieldRule(
            .honored, "text.format", .responses,
            "The same."),
        FieldRule(
            .honored, "output_config.format output_format", .messages,
            "The same."),
        FieldRule(
            .honored, "format", .ollama,
            "The same."),
        FieldRule(
            .honored,
            "structured_outputs.json structured_outputs.json_object guided_json json_schema",
            .sampled,
            "The same."),
        FieldRule(
            .honored, "structured_outputs.regex guided_regex regex", .sampled,
            """
            A [regular expression](http-api.md#structured-outputs) that the whole response \
            matches.
            """),
        FieldRule(
            .honored, "structured_outputs.choice guided_choice", .sampled,
            "The texts of which the response is one."),
        FieldRule(
            .honored,
            "reasoning_effort reasoning.effort reasoning.enabled enable_thinking verbosity",
            [.chat, .responses],
            """
            Whether and how long the model reasons or responds, if its chat template supports \
            that. An effort that the template rejects becomes the nearest one that it accepts.
            """),
        FieldRule(
            .honored, "thinking.type", [.chat, .responses, .messages],
            "The same."),
        FieldRule(
            .honored, "text.verbosity", .responses,
            "The same."),
        FieldRule(
            .honored, "output_config.effort", .messages,
            "The same."),
        FieldRule(
            .honored, "think", .ollama,
            "The same."),
        FieldRule(
            .honored,
            """
            thinking.budget_tokens reasoning.max_tokens thinking_token_budget \
            thinking_budget_tokens thinking_budget reasoning_budget_tokens
            """, [.chat, .responses, .messages, .options],
            """
            The most tokens of a chat's [reasoning](http-api.md#reasoning). The server then ends \
            it, and the model goes on to its response.
            """),
        FieldRule(
            .honored, "include_reasoning reasoning.exclude",
            [.chat, .responses, .messages, .ollama],
            "Whether the reasoning is returned."),
        FieldRule(
            .honored, "reasoning.context", [.chat, .responses, .messages, .ollama],
            """
            Whether [earlier turns keep their reasoning](rules/coding-agents.md#cached-prompts), \
            if the chat template has a switch for that.
            """),
        FieldRule(
            .honored, "context_management", .messages,
            "The same, with a `clear_thinking` edit. Other edits are rejected."),
        FieldRule(
            .honored, "stream", [.openAI, .responses, .messages, .llamaCpp, .ollama],
            "Sends the response as it is generated."),
        FieldRule(
            .honored,
            "stream_options.include_usage stream_options.continuous_usage_stats", .openAI,
            "Adds the usage to the end of the stream, and also to each chunk."),
        FieldRule(
            .honored, "echo", .completions,
            "Starts the response with the prompt, and `logprobs` with the prompt's."),
        FieldRule(
            .honored, "logprobs", [.openAI, .ollama],
            "Returns each token's logprob, from before any sampling setting."),
        FieldRule(
            .honored, "top_logprobs", [.chat, .responses, .ollama],
            "Adds up to 20 alternatives."),
        FieldRule(
            .honored, "include", .responses,
            "Can ask for logprobs. Its other values concern what no response here has."),
        FieldRule(
            .honored, "prompt_logprobs", .openAI,
            """
            Returns the logprobs of the prompt's tokens with so many alternatives, as vLLM does. \
            Not in a stream.
            """),
        FieldRule(
            .honored, "return_token_ids return_tokens_as_token_ids", .openAI,
            """
            Returns `prompt_token_ids` and `token_ids`, without a stop token; and names the tokens \
            in logprobs by their IDs.
            """),
        FieldRule(
            .honored, "return_tokens response_fields", .llamaCpp,
            """
            Returns `tokens`; and only those of the listed fields that the response has, such as \
            `content` and `timings/prompt_n`.
            """),
        FieldRule(
            .honored, "skip_special_tokens", .sampled,
            "With `false`, the response spells out control tokens."),
        FieldRule(
            .honored, "cache_control", .messages,
            "Changes how [cached tokens](http-api.md#cached-tokens) are reported."),
        FieldRule(
            .honored, "keep_alive", .ollama,
            "How long the model [stays loaded](http-api.md#differences-from-the-original-apis)."),
        FieldRule(
            .honored, "activations kv_cache", .sampled,
            """
            The formats for [slow links](../using/speed.md#slow-links) (`f32`, `bf16` or `q8`) and \
            [long contexts](../using/speed.md#long-contexts) (`f16` or `q8`). They default to the \
            options of `bored serve`.
            """),
        FieldRule(
            .honored, "record", [.sampled, .ollama],
            """
            With `true`, the response has `records`: a [record](../using/records.md) for each \
            choice, by which anyone can check it.
            """),
        FieldRule(
            .honored, "dimensions", [.embeddings, .ollamaEmbed],
            """
            Shortens each embedding to this length and normalizes it again. A length above the \
            model's is rejected.
            """),
        FieldRule(
            .honored, "encoding_format", .embeddings,
            "`float` or `base64`."),
        FieldRule(
            .honored, "truncate_prompt_tokens", [.embeddings, .rerank],
            "The most tokens of each text, or of each document together with the query."),
        FieldRule(
            .honored,
            "query documents rank_fields top_n return_documents max_tokens_per_doc instruction",
            .rerank,
            "See [Reranking](http-api.md#reranking)."),
        FieldRule(
            .honored,
            "content add_special parse_special with_pieces return_token_strs", .tokenize,
            "See [Tokens and templates](http-api.md#tokens-and-templates)."),
        FieldRule(.honored, "tokens", .detokenize, "The same."),
    ]
}
