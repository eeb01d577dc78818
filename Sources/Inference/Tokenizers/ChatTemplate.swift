public import JSON
import Primitives
public import Templates

/// A chat message with a role and plain text.
public struct ChatMessage: Hashable, Sendable {
    /// A chat message's role: `system`, `user`, `assistant` or `tool`.
    public var role: String
    public var content: String

    public init(role: String, content: String) {
        self.role = role
        self.content = content
    }

    /// This chat message as the JSON object that a chat template receives.
    public var json: JSONValue {
        var object = JSONObject()
        object.add(.string(role), for: "role")
        object.add(.string(content), for: "content")
        return .object(object)
    }
}

/// Renders chats as prompt text with the model's Jinja template. A model without one gets the
/// standard template of the family that its special tokens belong to.
public struct ChatTemplate: Sendable {
    /// The model's parsed Jinja chat template. A parse error is thrown only when the template is
    /// rendered.
    private let template: Result<Template, TemplateError>
    /// The model's separate chat template for chats with tools, or nil if it has none.
    private let toolTemplate: Result<Template, TemplateError>?
    /// The special tokens that chat templates refer to by name, such as `bos_token` and
    /// `eos_token`.
    private let specials: [TokenizerModel.TemplateText]
    /// Whether this chat template is a built-in fallback for the model's family, used because the
    /// model has none of its own.
    public let isUsual: Bool

    /// Loads a model's chat template, or a built-in one for its family. Returns nil if the model
    /// has no template, and no special tokens for chats.
    ///
    /// - Parameter hasLayerInputs: Whether the model has an embedding per layer. Gemma 4's E models
    ///   share their vocabulary with the larger ones, but not their whole format.
    public init?(_ model: TokenizerModel, hasLayerInputs: Bool = false) {
        guard var source = model.effectiveTemplate else { return nil }
        if model.chatTemplate == nil, hasLayerInputs {
            source = "{% set has_layer_inputs = true %}" + source
        }
        template = Self.read(source)
        toolTemplate = model.toolTemplate.map(Self.read)
        specials = model.knownTexts
        isUsual = model.chatTemplate == nil
    }

    private static func read(_ source: String) -> Result<Template, TemplateError> {
        Result { () throws(TemplateError) in try Template(source) }
    }

    /// Renders a chat. The result spells out special tokens, so encode it with `parseSpecial` and
    /// without `addSpecial`.
    ///
    /// - `messages`: objects with `role`, `content` and any other members that the template reads,
    ///   such as `tool_calls`. Null members are dropped, and a null `content` becomes empty.
    /// - `tools`, `documents`: lists, or null.
    /// - `addsGenerationPrompt`: whether to end with the start of the assistant's turn.
    /// - `others`: additional template variables, such as `enable_thinking`.
    /// - `secondsSince1970`: the current time, for templates that include the date.
    public func render(
        _ messages: [JSONValue], tools: JSONValue = .null, documents: JSONValue = .null,
        addsGenerationPrompt: Bool = true, others: JSONObject = JSONObject(),
        secondsSince1970: Int? = nil
    ) throws(TemplateError) -> String {
        var variables = JSONObject()
        variables.add(.array(messages.map(withoutNulls)), for: "messages")
        variables.add(tools, for: "tools")
        variables.add(documents, for: "documents")
        variables.add(.bool(addsGenerationPrompt), for: "add_generation_prompt")
        for (name, value) in zip(others.keys, others.values) { variables.add(value, for: name) }
        for special in specials { variables.add(.string(special.text), for: special.name) }
        let template = tools == .null ? template : toolTemplate ?? template
        return try template.get().render(variables, secondsSince1970: secondsSince1970)
    }

    /// Renders a chat of plain-text messages as prompt text, using the model's chat template.
    public func render(
        _ messages: [ChatMessage], addsGenerationPrompt: Bool = true, secondsSince1970: Int? = nil
    ) throws(TemplateError) -> String {
        try render(
            messages.map(\.json), addsGenerationPrompt: addsGenerationPrompt,
            secondsSince1970: secondsSince1970)
    }

    private func withoutNulls(_ message: JSONValue) -> JSONValue {
        guard let object = message.object else { return message }
        var kept = JSONObject()
        for (key, value) in zip(object.keys, object.values) {
            // Tool calls have no content, but most templates concatenate it with other strings.
            if key == "content", value == .null { kept.add(.string(""), for: key) }
            if value != .null { kept.add(value, for: key) }
        }
        // Templates read the reasoning under different names, so provide both, like transformers.
        let thought = ["reasoning_content", "thinking", "reasoning"].compactMap { kept[$0] }.first
        for name in ["reasoning_content", "thinking"] where kept[name] == nil {
            if let thought { kept.add(thought, for: name) }
        }
        return .object(kept)
    }
}
