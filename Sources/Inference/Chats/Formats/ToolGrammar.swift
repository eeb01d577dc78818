import Grammars
import JSON
import Primitives

/// Builds the grammars that constrain tool calls to a model's format and the tools' schemas.
struct ToolGrammar {
    let form: ToolCallFormat
    let thoughts: ReasoningFormat?
    let tools: [Tool]

    /// A tool's name, and the grammar for its arguments.
    private struct Function {
        var name: String
        var arguments: Grammar
        /// Whether a tool's schema can't be enforced between the model's argument tags, so that its
        /// call is written as a JSON object instead.
        var needsJSON = false
    }

    /// A grammar that constrains a response to between one and `maximum` tool calls, with no other
    /// text.
    func calls(maximum: Int) throws(InvalidRequest) -> Grammar {
        let functions = try functions(isStrict: true)
        func list(_ start: String, _ separator: String, _ end: String) -> Grammar {
            self.list(functions, start, separator, end, maximum: maximum)
        }
        switch form {
        // This format allows only one call.
        case .bare: return .choice(functions.map { call($0) })
        case .python(ToolCallDelimiters.liquid): return list("[", ", ", "]")
        case .listed(let marks):
            let start = Grammar.choice(["", .literal(marks.start)])
            let array = Grammar.sequence([start, list("[", ", ", "]")])
            guard marks == ToolCallDelimiters.mistral else { return array }
            let named = functions.map {
                Grammar.sequence([.literal(marks.start + $0.name + "[ARGS]"), $0.arguments])
            }
            return .choice([array, .repetition(of: .choice(named), minimum: 1, maximum: maximum)])
        case .python(let marks): return list(marks.start, "\n", marks.end)
        case .tagged: return list("", "\n", "")
        case .marked(.inkling):
            return .choice(
                functions.map { function in
                    let header = "<|message_model|>" + function.name + form.marks.call.start
                    let start = "{\"name\":\(JSONText.quoted(function.name)),\"args\":"
                    return .sequence([.literal(header + start), function.arguments, "}"])
                })
        case .marked(let marks):
            guard thoughts == .messages(.recipients) else {
                return list(marks.section.start, marks.separator, marks.section.end)
            }
            // Each message is addressed to one function.
            return .choice(
                functions.map { function in
                    .sequence([
                        .literal(" to=" + function.name + MessageMarks.body + marks.section.start),
                        call(function), .literal(marks.section.end),
                    ])
                })
        }
    }

    private func list(
        _ functions: [Function], _ start: String, _ separator: String, _ end: String, maximum: Int
    ) -> Grammar {
        // The parser reads only one JSON call between a model's outer delimiters.
        let hasSection = !form.marks.section.start.isEmpty
        let isSingle =
            form.marks == .messages || hasSection && functions.contains(where: \.needsJSON)
        let first = Grammar.choice(functions.map { call($0) })
        let more = Grammar.repetition(
            of: .sequence([.literal(separator), first]), maximum: isSingle ? 0 : maximum - 1)
        return .sequence([.literal(start), first, more, .literal(end)])
    }

    /// A grammar that allows free text, but requires a valid tool call after an opening delimiter.
    /// Returns nil if the model's tool call format has no opener that a grammar can match.
    func textWithCalls(allowsSeveral: Bool) throws(InvalidRequest) -> Grammar? {
        guard let opening = form.openings.first, !form.needsNoOpening else { return nil }
        if case .python = form { return nil }
        let functions = try functions(isStrict: false)
        let rest: Grammar
        if case .marked(let marks) = form, !marks.section.start.isEmpty {
            rest = list(
                functions, String(marks.section.start.dropFirst(opening.count)), marks.separator,
                marks.section.end, maximum: allowsSeveral ? Limits.callsPerAnswer : 1)
        } else {
            rest = .choice(functions.map { call($0, behind: opening) })
        }
        guard !allowsSeveral else { return .text(holding: rest, behind: opening) }
        return .choice([.text(without: opening), .sequence([.text(upTo: opening), rest])])
    }

    /// A grammar for one call of a tool, or for the part after the delimiter `opening`.
    private func call(_ function: Function, behind opening: String = "") -> Grammar {
        var (start, end) = ("<tool_call>\n", "\n</tool_call>")
        switch form {
        case .tagged: break
        case .bare, .listed, .python: (start, end) = ("", "")
        case .marked(let marks):
            guard function.needsJSON else {
                let head = marks.call.start + function.name + marks.nameEnd
                return .sequence([
                    .literal(String(head.dropFirst(opening.count))), function.arguments,
                    .literal(marks.call.end),
                ])
            }
            if !marks.section.start.isEmpty { (start, end) = ("", "") }
        }
        let name = Grammar.literal("\"name\": \(JSONText.quoted(function.name))")
        let arguments = Grammar.sequence([
            .literal("\"\(form.argumentsName)\": "), function.arguments,
        ])
        return .sequence([
            .literal(start.dropFirst(opening.count) + "{"),
            .choice([.sequence([name, ", ", arguments]), .sequence([arguments, ", ", name])]),
            .literal("}" + end),
        ])
    }

    // MARK: arguments

    /// Compiles the schema of each tool's arguments. An unsupported schema throws if `isStrict` (a
    /// forced call), and is otherwise relaxed.
    private func functions(isStrict: Bool) throws(InvalidRequest) -> [Function] {
        var tags: TagNotation?
        if case .marked(let marks) = form { tags = marks.tags }
        var functions: [Function] = []
        for tool in tools {
            if let tags, let arguments = arguments(of: tool, tags, isStrict: isStrict) {
                functions.append(Function(name: tool.name, arguments: arguments))
            } else {
                let arguments = try json(tool, isStrict: isStrict)
                functions.append(
                    Function(name: tool.name, arguments: arguments, needsJSON: tags != nil))
            }
        }
        return functions
    }

    private func json(_ tool: Tool, isStrict: Bool) throws(InvalidRequest) -> Grammar {
        do throws(GrammarError) {
            return try Grammar(schema: tool.parameters)
        } catch {
            guard isStrict else { return .jsonObject }
            throw .invalidTool(name: tool.name, reason: "\(error)")
        }
    }

    /// A grammar for a tool's arguments, each written between tags. If the schema can't be enforced
    /// there, it returns nil if `isStrict`, and otherwise enforces what it can of each argument.
    private func arguments(of tool: Tool, _ tags: TagNotation, isStrict: Bool) -> Grammar? {
        if let grammar = try? Grammar(schema: tool.parameters, tags: tags) { return grammar }
        guard !isStrict else { return nil }
        func grammar(_ properties: JSONObject, required: JSONValue? = nil) -> Grammar? {
            var schema = JSONObject()
            schema.add(.object(properties), for: "properties")
            schema.add(required ?? .null, for: "required")
            for key in ["$defs", "definitions"] {
                schema.add(tool.parameters[key] ?? .null, for: key)
            }
            return try? Grammar(schema: .object(schema), tags: tags)
        }
        var anything: Grammar? { try? Grammar(schema: .bool(true), tags: tags) }
        guard var properties = tool.parameters["properties"]?.object else { return anything }
        for (key, value) in zip(properties.keys, properties.values) {
            var one = JSONObject()
            one.add(value, for: key)
            if grammar(one) == nil { properties.set(.bool(true), for: key) }
        }
        return grammar(properties, required: tool.parameters["required"]) ?? anything
    }
}
