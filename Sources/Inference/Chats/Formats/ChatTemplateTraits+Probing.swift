public import JSON

/// Renders a chat with a model's chat template, or returns nil if the template fails.
public typealias ChatRenderer = (
    _ messages: [JSONValue], _ tools: JSONValue, _ variables: JSONObject
) -> String?

extension ChatTemplateTraits {
    /// Finds a chat template's restrictions by rendering small chats. Its source would not tell
    /// them: templates word their errors freely, and many drop a message without one.
    mutating func probe(_ render: @escaping ChatRenderer) {
        let probe = Probe(render: render)
        let (system, user) = (Probe.text("system"), Probe.text("user"))
        let (lateSystem, lateUser) = (Probe.text("system", "b"), Probe.text("user", "b"))
        guard probe.shows(user) else { return }
        var reply = Probe.text("assistant")
        wantsThoughtsAlways = !probe.shows(user, reply) && probe.shows(user, reply.withThoughts)
        if wantsThoughtsAlways { reply = reply.withThoughts }
        refusesSystem = refusesSystem || !probe.showsAnywhere(system, user)
        wantsOneSystem = wantsOneSystem || !probe.showsAnywhere(system, lateSystem, user)
        wantsAlternation = wantsAlternation || !probe.shows(user, lateUser)
        misplacesLateSystem =
            wantsAlternation || !probe.shows(system, user, lateSystem)
            || !probe.shows(user, reply, lateSystem, lateUser)
            || probe.start(of: user, reply, lateSystem, lateUser)
                != probe.start(of: user, reply, lateUser)
        wantsUserFirst = !probe.showsAnywhere(system, reply)
        if !probe.accepts(effort: "unheard-of") {
            efforts = ReasoningEffort.allCases.filter { probe.accepts(effort: $0.rawValue) }
        }
        callsSwitchThinking =
            probe.opensResponse(by: "thinking") && !probe.opensResponse(by: "enable_thinking")
        guard toolForm != nil else { return }
        var (call, textCall) = (Probe.call(.members([:])), Probe.call(.string("{}")))
        if wantsThoughtsAlways { (call, textCall) = (call.withThoughts, textCall.withThoughts) }
        let result = Probe.result
        wantsArgumentsAsText =
            !probe.shows(user, call, result) && probe.shows(user, textCall, result)
        if wantsArgumentsAsText { call = textCall }
        wantsUserFirst = wantsUserFirst || !probe.shows(reply, call, result)
        wantsCallsForResults = !probe.shows(user, result) || !probe.shows(user, reply, result)
        misplacesLateSystem = misplacesLateSystem || !probe.shows(user, call, result, lateSystem)
        losesSystemAfterResults =
            probe.shows(user, call, result) && !probe.showsAnywhere(system, user, call, result)
    }
}

/// Renders sample chats with a chat template. The text of each sample message occurs in no other.
private struct Probe {
    let render: ChatRenderer

    /// Whether a chat's prompt has the text of each message, in the messages' order.
    func shows(_ messages: JSONValue...) -> Bool {
        guard var rest = prompt(messages)?[...] else { return false }
        for text in Self.texts(of: messages) {
            guard let range = rest.firstRange(of: text) else { return false }
            rest = rest[range.upperBound...]
        }
        return true
    }

    func showsAnywhere(_ messages: JSONValue...) -> Bool {
        guard let prompt = prompt(messages) else { return false }
        return Self.texts(of: messages).allSatisfy { prompt.firstRange(of: $0) != nil }
    }

    /// The part of a chat's prompt before the text of its first message.
    func start(of messages: JSONValue...) -> ArraySlice<UInt8>? {
        guard let prompt = prompt(messages) else { return nil }
        return prompt.firstRange(of: Self.texts(of: messages)[0]).map { prompt[..<$0.lowerBound] }
    }

    func accepts(effort: String) -> Bool {
        var variables = JSONObject()
        variables.add(.bool(true), for: "enable_thinking")
        variables.add(.string(effort), for: "reasoning_effort")
        return render([Self.text("user")], .null, variables) != nil
    }

    /// Whether a Boolean variable changes how the response begins.
    func opensResponse(by name: String) -> Bool {
        let ends = [true, false].map { isOn in
            var variables = JSONObject()
            variables.add(.bool(isOn), for: name)
            return render([Self.text("user")], .null, variables)?.split(separator: "zquser").last
        }
        return ends[0] != ends[1]
    }

    private func prompt(_ messages: [JSONValue]) -> [UInt8]? {
        let tool = Tool(name: "find", description: "Finds.", parameters: Tool.noParameters)
        let tools = messages.contains { $0.role == "tool" } ? JSONValue.array([tool.json]) : .null
        return render(messages, tools, JSONObject()).map { Array($0.utf8) }
    }

    private static func texts(of messages: [JSONValue]) -> [[UInt8]] {
        messages.compactMap { $0["content"]?.string }.filter { !$0.isEmpty }.map { Array($0.utf8) }
    }

    // MARK: sample messages

    static let result = text("tool").with("tool_call_id", .string(id))
    private static let id = "call00001"

    static func text(_ role: String, _ suffix: String = "a") -> JSONValue {
        .message(role, "zq" + role + suffix)
    }

    static func call(_ arguments: JSONValue) -> JSONValue {
        let call = JSONValue.members([
            "id": .string(id), "type": .string("function"),
            "function": .members(["name": .string("find"), "arguments": arguments]),
        ])
        return JSONValue.message("assistant", "").with("tool_calls", .array([call]))
    }
}
