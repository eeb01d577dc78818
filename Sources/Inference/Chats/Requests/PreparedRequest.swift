public import Grammars
public import JSON
import Primitives

/// A request adapted to one model, with its tools and response format converted to messages and a
/// grammar.
public struct PreparedRequest: Hashable, Sendable {
    /// The request's prompts, with each chat's messages and variables adapted to the model's chat
    /// template.
    public var prompts: [AnswerRequest.Prompt]
    /// The chat template's `tools` variable, or null if the template gets no tools.
    public var tools = JSONValue.null
    /// The grammar that constrains the output, or nil for free text.
    public var grammar: Grammar?
}

extension AnswerRequest {
    /// Adapts a generation request's messages, tools and response format to `model`. Throws if the
    /// model can't serve it, or if a schema uses an unsupported feature.
    ///
    /// - Parameter grammar: builds the grammar for constrained decoding, or returns a cached one.
    ///   Building the grammar for a coding agent's tools takes longer than generating a token.
    public func prepared(
        for model: ModelTraits,
        grammar: (GrammarPlan) throws(InvalidRequest) -> Grammar? = { plan throws(InvalidRequest) in
            try plan.grammar()
        }
    ) throws(InvalidRequest) -> PreparedRequest {
        guard !model.isReranker else { throw .reranker(model.name) }
        guard !model.isEncoder else { throw .embeddingModel(model.name) }
        if let error = lengthError(for: model) { throw error }
        if !model.acceptsImages, needsVision {
            throw .acceptsNoImages(model: model.name, others: [])
        }
        let traits = model.template
        var prepared = PreparedRequest(prompts: [])
        for prompt in prompts {
            if case .chat(var chat) = prompt {
                guard !chat.continuesAnswer || form == .text && !chat.mustCall else {
                    throw .constrainedContinuation
                }
                if model.acceptsImages {
                    let count = chat.shownImages.count
                    chat = chat.withinImageLimit
                    if chat.shownImages.count > Limits.imageCount { throw .tooManyImages(count) }
                }
                chat.messages = chat.messagesWithNotes(for: model)
                prepared.prompts.append(.chat(prepare(chat, model, &prepared)))
            } else {
                prepared.prompts.append(prompt)
            }
        }
        prepared.grammar = try grammar(GrammarPlan(self, traits))
        return prepared
    }

    /// The inputs for compiling the grammar that constrains this request's output. They ask for no
    /// grammar if the prompt will be rejected as too long.
    public func grammarPlan(for model: ModelTraits) -> GrammarPlan {
        guard lengthError(for: model) == nil else {
            return GrammarPlan(
                AnswerRequest(model: "", prompts: [], sampling: sampling), model.template)
        }
        return GrammarPlan(self, model.template)
    }

    private func prepare(
        _ chat: Chat, _ model: ModelTraits, _ prepared: inout PreparedRequest
    ) -> Chat {
        var chat = chat
        let traits = model.template
        chat.messages = BillingLine.removed(from: chat.messages)
        let tools = chat.toolChoice == .never ? [] : chat.tools.filter { !$0.isDeferred }
        let definitions = tools.isEmpty ? chat.writtenTools : .array(tools.map(\.json))
        if let list = definitions.array, !list.isEmpty,
            tools.isEmpty ? model.ignoresTools : traits.toolForm == nil
        {
            chat.messages = ChatAdaptation.adding(ToolPrompt.text(for: list), to: chat.messages)
        } else {
            prepared.tools = definitions
        }
        if let text = ToolPrompt.text(for: form) {
            chat.messages = ChatAdaptation.adding(text, to: chat.messages)
        }
        chat.messages = ChatAdaptation(traits: traits).adapted(chat.messages)
        chat.messages = ListedCalls(traits: traits).adapted(chat.messages, tools: tools)
        // Constrained output starts at once, unless the request asks for reasoning.
        if form != .text || chat.mustCall, !chat.asksForThoughts {
            chat.variables.add(.bool(false), for: "enable_thinking")
        }
        if traits.callsSwitchThinking, let isOn = chat.variables["enable_thinking"] {
            chat.variables.add(isOn, for: "thinking")
        }
        chat.variables = traits.withAcceptedEffort(traits.historySwitches.variables(for: chat))
        return chat
    }
}

extension Chat {
    /// Whether the request's tool choice forces the model to call a tool.
    var mustCall: Bool {
        switch toolChoice {
        case .required, .named: true
        case .automatic, .never: false
        }
    }
}

/// System prompt text for features that a model's chat template does not describe itself.
enum ToolPrompt {
    /// System prompt text that describes a request's tools and how to call them, for chat templates
    /// without tool support.
    static func text(for tools: [JSONValue]) -> String {
        """
        You can call functions to help you answer. Each one is described by JSON Schema:
        <tools>
        \(tools.map(\.text).joined(separator: "\n"))
        </tools>
        To call a function, write its name and its arguments as JSON between these tags:
        <tool_call>
        {"name": "NAME", "arguments": {"ARGUMENT": "VALUE"}}
        </tool_call>
        The results come between <tool_response> and </tool_response>.
        """
    }

    /// System prompt text that tells the model which JSON format to respond in. Returns nil for
    /// other formats, which the prompt has to ask for itself.
    static func text(for form: ResponseFormat) -> String? {
        switch form {
        case .text, .pattern, .choice: nil
        case .json: "Answer with a JSON object and nothing else."
        case .schema(let schema):
            "Answer with JSON and nothing else, as this JSON Schema describes it:\n\(schema.text)"
        }
    }
}

extension Tool {
    /// This tool's definition in OpenAI's JSON format, which chat templates expect.
    public var json: JSONValue {
        var function = JSONObject()
        function.add(.string(name), for: "name")
        // Templates concatenate the description without checking that it exists.
        function.add(.string(description ?? ""), for: "description")
        function.add(parameters, for: "parameters")
        var tool = JSONObject()
        tool.add(.string("function"), for: "type")
        tool.add(.object(function), for: "function")
        return .object(tool)
    }
}
