/// The chat templates for models that come without one, as those from Ollama's converter do. A
/// vocabulary's special tokens tell the family.
enum FamilyTemplates {
    /// Each template with the tokens that it needs. The first match counts.
    private static let all: [(tokens: [String], source: String)] = [
        (["<|channel|>", "<|return|>"], harmony),
        (["<|turn>"], gemma4),
        (["[gMASK]", "<arg_key>"], glm),
        (["<|im_start|>", "<think>", "<tts_pad>"], qwen35),
        (["<|im_start|>"], chatML),
        // Kimi's vocabulary also has Llama 3's header tokens.
        (["<|im_middle|>"], kimi),
        (["<|start_header_id|>"], llama3),
        (["<start_of_turn>"], gemma),
        (["<|start_of_role|>"], granite),
        (["[SYSTEM_PROMPT]", "[ARGS]"], mistralWithTools),
        (["[SYSTEM_PROMPT]"], mistralWithSystem),
        (["[INST]"], mistral),
        (["[gMASK]"], refusal),
        (["<|assistant|>"], phi),
    ]

    /// Tokens of chat models whose format the vocabulary does not settle: DeepSeek, Muse, MiniMax,
    /// Hunyuan, Command and Inkling.
    private static let otherTurnTokens = [
        "<｜User｜>", "<|eot|>", "[e~[", "<｜hy_User｜>", "<|START_OF_TURN_TOKEN|>",
        "<|message_model|>",
    ]

    /// Returns nil for a vocabulary without tokens for chats, whose model only continues text.
    static func source(for model: TokenizerModel) -> String? {
        let specials = Set(model.tokens.indices.filter(model.isSpecial).map { model.tokens[$0] })
        func has(_ token: String) -> Bool { specials.contains(Array(token.utf8)) }
        // GLM-OCR has the special tokens of GLM 4.7 in a much smaller vocabulary.
        if has("[gMASK]"), has("<|begin_of_image|>"), model.tokens.count < 100_000 { return glmOCR }
        return all.first { $0.tokens.allSatisfy(has) }?.source
            ?? (otherTurnTokens.contains(where: has) ? refusal : nil)
    }

    static let refusal =
        "{{ raise_exception('this model came without its chat template. Pull it from a repository "
        + "that has one, give bored serve a --chat-template, or continue plain text with bored "
        + "prompt --raw') }}"

    private static let chatML =
        "{% for m in messages %}"
        + "{{ '<|im_start|>' + m.role + '\n' + m.content + '<|im_end|>\n' }}{% endfor %}"
        + "{% if add_generation_prompt %}{{ '<|im_start|>assistant\n' }}{% endif %}"

    private static let kimi =
        "{% for m in messages %}"
        + "{{ '<|im_' + (m.role if m.role in ['user', 'assistant'] else 'system') + '|>' "
        + "+ m.role + '<|im_middle|>' + m.content + '<|im_end|>' }}{% endfor %}"
        + "{% if add_generation_prompt %}"
        + "{{ '<|im_assistant|>assistant<|im_middle|>' }}{% endif %}"

    private static let llama3 =
        "{{ bos_token }}{% for m in messages %}{{ '<|start_header_id|>' + m.role + "
        + "'<|end_header_id|>\n\n' + m.content | trim + '<|eot_id|>' }}{% endfor %}"
        + "{% if add_generation_prompt %}"
        + "{{ '<|start_header_id|>assistant<|end_header_id|>\n\n' }}{% endif %}"

    private static let gemma =
        "{{ bos_token }}{% set ns = namespace(before='') %}{% for m in messages %}"
        + "{% if m.role == 'system' %}{% set ns.before = m.content | trim + '\n\n' %}"
        + "{% else %}{{ '<start_of_turn>' + ('model' if m.role == 'assistant' else m.role) "
        + "+ '\n' + ns.before + m.content | trim + '<end_of_turn>\n' }}"
        + "{% set ns.before = '' %}{% endif %}{% endfor %}"
        + "{% if add_generation_prompt %}{{ '<start_of_turn>model\n' }}{% endif %}"

    private static let granite =
        "{% for m in messages %}{{ '<|start_of_role|>' + m.role + '<|end_of_role|>' + m.content "
        + "+ '<|end_of_text|>\n' }}{% endfor %}{% if add_generation_prompt %}"
        + "{{ '<|start_of_role|>assistant<|end_of_role|>' }}{% endif %}"

    private static let glmOCR =
        "[gMASK]<sop>{% for m in messages %}{{ '<|' + m.role + '|>\n' }}"
        + "{{ '<think></think>\n' + m.content | trim if m.role == 'assistant' else m.content }}"
        + "{% endfor %}{% if add_generation_prompt %}{{ '<|assistant|>\n' }}{% endif %}"

    private static let phi =
        "{% for m in messages %}{{ '<|' + m.role + '|>\n' + m.content + '<|end|>\n' }}"
        + "{% endfor %}{% if add_generation_prompt %}{{ '<|assistant|>\n' }}{% endif %}"

    /// A chat template for Mistral's original format, which prepends the system prompt to the last
    /// user message.
    static let mistral =
        "{% set ns = namespace(before='', last=0) %}" + noTools
        + "{% for m in messages %}{% if m.role == 'system' %}"
        + "{% set ns.before = m.content + '\n\n' %}{% elif m.role == 'user' %}"
        + "{% set ns.last = loop.index %}{% endif %}{% endfor %}"
        + "{{ bos_token }}{% for m in messages %}{% if m.role == 'user' %}"
        + "{{ '[INST]' + (ns.before if loop.index == ns.last else '') + m.content + '[/INST]' }}"
        + "{% elif m.role == 'assistant' %}{{ m.content + eos_token }}{% endif %}{% endfor %}"

    /// A chat template for Mistral's later format, which wraps the system prompt in special tokens.
    static let mistralWithSystem =
        noTools + "{{ bos_token }}{% for m in messages %}{% if m.role == 'system' %}"
        + "{{ '[SYSTEM_PROMPT]' + m.content + '[/SYSTEM_PROMPT]' }}{% elif m.role == 'user' %}"
        + "{{ '[INST]' + m.content + '[/INST]' }}{% elif m.role == 'assistant' %}"
        + "{{ m.content + eos_token }}{% endif %}{% endfor %}"

    private static let noTools =
        "{% if tools or messages | selectattr('role', 'equalto', 'tool') | list %}"
        + "{{ raise_exception('this model came without a template for chats with tools') }}"
        + "{% endif %}"
}

extension TokenizerModel {
    /// The source of the template that renders chats: the model's own, or else its family's.
    public var effectiveTemplate: String? { chatTemplate ?? FamilyTemplates.source(for: self) }
}
