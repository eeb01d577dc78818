import Grammars
import JSON
import Primitives

/// Builds the grammars that constrain tool calls to a model's format and the tools' schemas.
struct ToolGrammar {
    let form: ToolCallFormat
    let thoughts: ReasoningFormat?
    let tools: [Tool]

    /// A grammar that constrains a response to between one and `maximum` tool calls, with no other
    /// text.
    func calls(maximum: Int) throws(GatewayError) -> Grammar {
        switch form {
        // This format allows only one call.
        case .bare: return try choice { tool throws(GatewayError) in try call(tool) }
        case .listed, .python(ToolCallDelimiters.liquid):
            return try list("[", ", ", "]", maximum: maximum)
        case .python(let marks): return try list(marks.start, "\n", marks.end, maximum: maximum)
        case .tagged: return try list("", "\n", "", maximum: maximum)
        case .marked(let marks):
            // Each message is addressed to one function.
            guard thoughts != .messages(.recipients) else {
                return try choice { tool throws(GatewayError) in
                    .sequence([
                        .literal(" to=" + tool.name + MessageMarks.body + marks.section.start),
                        try call(tool), .literal(marks.section.end),
                    ])
                }
            }
            let isSingle = marks == .messages || writesJSON(in: marks)
            return try list(
                marks.section.start, marks.separator, marks.section.end,
                maximum: isSingle ? 1 : maximum)
        }
    }

    private func list(
        _ start: String, _ separator: String, _ end: String, isStrict: Bool = true, maximum: Int
    ) throws(GatewayError) -> Grammar {
        let first = try choice { tool throws(GatewayError) in try call(tool, isStrict: isStrict) }
        let more = Grammar.repetition(
            of: .sequence([.literal(separator), first]), maximum: maximum - 1)
        return .sequence([.literal(start), first, more, .literal(end)])
    }

    /// A grammar that allows free text, but requires a valid tool call after an opening delimiter.
    /// Returns nil if the model's tool call format has no opener that a grammar can match.
    func textWithCalls(allowsSeveral: Bool) throws(GatewayError) -> Grammar? {
        guard let opening = form.openings.first, !form.needsNoOpening else { return nil }
        if case .python = form { return nil }
        let rest: Grammar
        if case .marked(let marks) = form, !marks.section.start.isEmpty {
            let isSingle = !allowsSeveral || writesJSON(in: marks)
            rest = try list(
                String(marks.section.start.dropFirst(opening.count)), marks.separator,
                marks.section.end, isStrict: false,
                maximum: isSingle ? 1 : Limits.callsPerAnswer)
        } else {
            rest = try choice { tool throws(GatewayError) in
                try call(tool, isStrict: false, behind: opening)
            }
        }
        guard !allowsSeveral else { return .text(holding: rest, behind: opening) }
        return .choice([.text(without: opening), .sequence([.text(upTo: opening), rest])])
    }

    private func choice(
        _ grammar: (Tool) throws(GatewayError) -> Grammar
    ) throws(GatewayError) -> Grammar {
        var grammars: [Grammar] = []
        for tool in tools { grammars.append(try grammar(tool)) }
        return grammars.count == 1 ? grammars[0] : .choice(grammars)
    }

    /// A grammar for one call of `tool`, or for the part after the delimiter `opening`. An
    /// unsupported schema throws if `isStrict` (a forced call), and otherwise falls back to any
    /// JSON object.
    private func call(
        _ tool: Tool, isStrict: Bool = true, behind opening: String = ""
    ) throws(GatewayError) -> Grammar {
        var (start, end) = ("<tool_call>\n", "\n</tool_call>")
        switch form {
        case .tagged: break
        case .bare, .listed, .python: (start, end) = ("", "")
        case .marked(let marks):
            let arguments =
                marks.parameters == nil
                ? try json(tool, isStrict: isStrict)
                : parameters(tool, marks.parameters ?? .functions, isStrict: isStrict)
            if let arguments {
                let head = marks.call.start + tool.name + marks.nameEnd
                return .sequence([
                    .literal(String(head.dropFirst(opening.count))), arguments,
                    .literal(marks.call.end),
                ])
            }
            if !marks.section.start.isEmpty { (start, end) = ("", "") }
        }
        let name = "{\"name\": \(JSONText.quoted(tool.name)), \"\(form.argumentsName)\": "
        return .sequence([
            .literal(start.dropFirst(opening.count) + name), try json(tool, isStrict: isStrict),
            .literal("}" + end),
        ])
    }

    private func json(_ tool: Tool, isStrict: Bool) throws(GatewayError) -> Grammar {
        do throws(GrammarError) {
            return try Grammar(schema: tool.parameters)
        } catch {
            guard !isStrict else { throw Self.error(error, tool) }
            return .jsonObject
        }
    }

    private static func error(_ error: GrammarError, _ tool: Tool) -> GatewayError {
        GatewayError(
            .invalidRequest, "Invalid parameters for the tool '\(tool.name)': \(error)",
            parameter: "tools")
    }

    // MARK: delimited arguments

    /// Whether some tool's schema can't be enforced in the model's tagged argument notation. The
    /// call is then written as JSON between the outer delimiters, which allows only one call.
    private func writesJSON(in marks: ToolCallDelimiters) -> Bool {
        guard let parameters = marks.parameters, !marks.section.start.isEmpty else { return false }
        return tools.contains { self.parameters($0, parameters, isStrict: true) == nil }
    }

    /// A grammar for a tool's arguments, each written between tags. Returns nil if the tool's
    /// schema can only be enforced on JSON.
    private func parameters(_ tool: Tool, _ marks: ParameterMarks, isStrict: Bool) -> Grammar? {
        let schema = tool.parameters
        guard schema["properties"] != nil || schema.object?.keys == ["type"] else { return nil }
        let properties = schema["properties"]?.object ?? JSONObject()
        let required = schema["required"]?.array ?? []
        let lineFeed = marks.hasOwnLines ? "\n" : ""
        let end = lineFeed + marks.value.end
        var parts: [Grammar] = []
        for (name, property) in zip(properties.keys, properties.values) {
            let value = value(property, schema, end) ?? (isStrict ? nil : .text(upTo: end))
            guard let value else { return nil }
            let isText = ToolParameter(schema: property).isText
            let type = marks.isTyped ? " string=\"\(isText)\"" : ""
            let head = marks.name.start + name + marks.name.end + type + marks.value.start
            let parameter = Grammar.sequence([.literal(head + lineFeed), value])
            let isRequired = required.contains(.string(name))
            parts.append(
                isRequired ? parameter : .repetition(of: parameter, minimum: 0, maximum: 1))
        }
        return .sequence(parts)
    }

    /// A grammar for one tool argument's value and its closing tag. Returns nil if the argument's
    /// schema can't be enforced on an unquoted value.
    private func value(_ schema: JSONValue, _ root: JSONValue, _ end: String) -> Grammar? {
        let texts = schema["enum"]?.array?.compactMap(\.string) ?? []
        let parameter = ToolParameter(schema: schema)
        if parameter.isText {
            if !texts.isEmpty {
                return .sequence([.choice(texts.map(Grammar.literal)), .literal(end)])
            }
            let rules = ["const", "pattern", "format", "minLength", "maxLength", "allOf", "not"]
            return rules.allSatisfy { schema[$0] == nil } ? .text(upTo: end) : nil
        }
        guard !parameter.types.contains("string"), let object = schema.object else { return nil }
        // References resolve against the enclosing schema's definitions.
        var whole = object
        for name in ["$defs", "definitions"] {
            if let definitions = root[name] { whole.add(definitions, for: name) }
        }
        guard let grammar = try? Grammar(schema: .object(whole)) else { return nil }
        return .sequence([grammar, .literal(end)])
    }
}
