public import Grammars
public import JSON

/// A request as one model gets it: tools and forms have become messages and a grammar.
public struct PreparedRequest: Hashable, Sendable {
    /// Chats have the messages and the other variables that the chat template reads.
    public var prompts: [AnswerRequest.Prompt]
    /// The template's variable `tools`: null where it gets none.
    public var tools = JSONValue.null
    /// What the answers are held to; nil for free text.
    public var grammar: Grammar?
}

extension AnswerRequest {
    /// Throws where the model can't do what is asked, or a schema has a part that is not supported.
    ///
    /// - Parameter grammar: makes the grammar, or knows it from an earlier request: making one for
    ///   the tools of a coding agent takes longer than a token.
    public func prepared(
        for model: ModelTraits,
        grammar: (GrammarPlan) throws(GatewayError) -> Grammar? = { plan throws(GatewayError) in
            try plan.grammar()
        }
    ) throws(GatewayError) -> PreparedRequest {
        guard !model.isEncoder else {
            throw .makesNoText(model: model.name)
        }
        if let error = lengthError(for: model) { throw error }
        let traits = model.template
        var prepared = PreparedRequest(prompts: [])
        for prompt in prompts {
            if case .chat(let chat) = prompt {
                guard !chat.continuesAnswer || form == .text && !chat.mustCall else {
                    throw .heldAndBegun
                }
                prepared.prompts.append(.chat(prepare(chat, traits, &prepared)))
            } else {
                prepared.prompts.append(prompt)
            }
        }
        prepared.grammar = try grammar(GrammarPlan(self, traits))
        return prepared
    }

    /// What the grammar of its answers will be made of; nothing where there will be none.
    public func grammarPlan(for model: ModelTraits) -> GrammarPlan {
        guard lengthError(for: model) == nil else {
            return GrammarPlan(
                AnswerRequest(model: "", prompts: [], sampling: sampling), model.template)
        }
        return GrammarPlan(self, model.template)
    }

    private func prepare(
        _ chat: Chat, _ traits: ChatTemplateTraits, _ prepared: inout PreparedRequest
    ) -> Chat {
        var chat = chat
        let tools = chat.toolChoice == .never ? [] : chat.tools
        if !tools.isEmpty {
            if traits.toolForm == nil {
                let text = ToolPrompt.text(for: tools)
                chat.messages = ChatAdaptation.adding(text, to: chat.messages)
            } else {
                prepared.tools = .array(tools.map(\.json))
            }
        }
        if let text = ToolPrompt.text(for: form) {
            chat.messages = ChatAdaptation.adding(text, to: chat.messages)
        }
        chat.messages = ChatAdaptation(traits: traits).adapted(chat.messages)
        // An answer that is held to a form from its first character has no room for thoughts.
        if form != .text || chat.mustCall {
            chat.variables.add(.bool(false), for: "enable_thinking")
        }
        if traits.hasThreeEfforts, let effort = chat.variables["reasoning_effort"]?.string {
            let word = ["none": "no_think", "minimal": "no_think", "low": "low"][effort] ?? "high"
            let variables = JSONValue.object(chat.variables).with("reasoning_effort", .string(word))
            chat.variables = variables.object ?? chat.variables
        }
        return chat
    }
}

extension Chat {
    /// Whether the answer is a call, whatever the model would like.
    var mustCall: Bool {
        switch toolChoice {
        case .required, .named: true
        case .automatic, .never: false
        }
    }
}

/// What models are told whose template says nothing of it.
enum ToolPrompt {
    /// The tools, and how to call them.
    static func text(for tools: [Tool]) -> String {
        """
        You can call functions to help you answer. Each one is described by JSON Schema:
        <tools>
        \(tools.map { $0.json.text }.joined(separator: "\n"))
        </tools>
        To call a function, write its name and its arguments as JSON between these tags:
        <tool_call>
        {"name": "NAME", "arguments": {"ARGUMENT": "VALUE"}}
        </tool_call>
        The results come between <tool_response> and </tool_response>.
        """
    }

    /// What the answer has to look like; nil for any text.
    static func text(for form: ResponseFormat) -> String? {
        switch form {
        case .text: nil
        case .json: "Answer with a JSON object and nothing else."
        case .schema(let schema):
            "Answer with JSON and nothing else, as this JSON Schema describes it:\n\(schema.text)"
        }
    }
}

extension Tool {
    /// As OpenAI's clients write it, and chat templates read it.
    var json: JSONValue {
        var function = JSONObject()
        function.add(.string(name), for: "name")
        // Templates add it to texts without looking whether it is there.
        function.add(.string(description ?? ""), for: "description")
        function.add(parameters, for: "parameters")
        var tool = JSONObject()
        tool.add(.string("function"), for: "type")
        tool.add(.object(function), for: "function")
        return .object(tool)
    }
}
