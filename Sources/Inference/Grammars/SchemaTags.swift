import JSON
import Primitives

/// Compiles the JSON Schema of a tool's arguments to a grammar for arguments between tags.
extension SchemaCompiler {
    /// Builds the grammar rule for all arguments of a tool call, written between tags in any order.
    mutating func arguments(_ tags: TagNotation) throws(GrammarError) -> Int {
        var ways: [Int] = []
        for parts in try choices([document.root]) {
            let facts = try SchemaFacts(parts)
            guard facts.values == nil else {
                throw document.root.error("lists whole objects, which tags can't express")
            }
            if facts.types.contains(.object) { ways.append(try arguments(parts, tags)) }
        }
        return program.fork(ways)
    }

    private mutating func arguments(
        _ parts: [SchemaPart], _ tags: TagNotation
    ) throws(GrammarError) -> Int {
        let members = try members(of: parts)
        var named: [MemberList.Named] = []
        for member in members.named {
            let key = Array((tags.nameStart + member.name + tags.nameEnd).utf8)
            let rest = try value(member.parts, tags)
            named.append(.init(key: key, rest: rest, isRequired: member.isRequired))
        }
        var others: [Int] = []
        for other in members.others {
            var form = other.name
            form.rules.avoided.append(.anyOf(["\n", String(tags.nameEnd.prefix(1))]))
            let rest = program.literal(Array(tags.nameEnd.utf8), next: try value(other.parts, tags))
            let name = try unquoted(form, next: rest)
            others.append(program.literal(Array(tags.nameStart.utf8), next: name))
        }
        let list = MemberList(
            unlisted: others.isEmpty ? nil : program.fork(others), minimum: members.minimum,
            maximum: members.maximum, next: GrammarProgram.end, empty: GrammarProgram.end)
        return program.members(named, list, hasCommas: false)
    }

    /// Builds the grammar rule for a tagged argument from the end of its name through its closing
    /// tag.
    private mutating func value(
        _ parts: [SchemaPart], _ tags: TagNotation
    ) throws(GrammarError) -> Int {
        var (texts, others): ([Int], [Int]) = ([], [])
        let closing = program.literal(Array(tags.valueEnd.utf8), next: GrammarProgram.end)
        for parts in try choices(parts) {
            var facts = try SchemaFacts(parts)
            var words: [JSONValue] = []
            if let listed = facts.values {
                words = try allowed(listed, parts)
                let strings = words.compactMap(\.string).map { Array($0.utf8) }
                texts.append(program.words(strings, next: closing))
                others.append(
                    program.values(words.filter { $0.string == nil }, next: GrammarProgram.end))
            } else {
                if facts.types.remove(.string) != nil { texts.append(try text(facts.text, tags)) }
                others += try ways(of: facts, parts)
                if facts.types.contains(.null) { words.append(.null) }
                if facts.types.contains(.boolean) { words += [.bool(true), .bool(false)] }
            }
            // Some chat templates print these three values as Python does.
            let names: [JSONValue: String] = [
                .null: "None", .bool(true): "True", .bool(false): "False",
            ]
            let spelled = words.compactMap { names[$0] }.map { Array($0.utf8) }
            others.append(program.words(spelled, next: GrammarProgram.end))
            try checkSize()
        }
        let json = program.add(.call(program.fork(others), next: closing))
        return program.fork([
            program.literal(Array(tags.textStart.utf8), next: program.fork(texts)),
            program.literal(Array(tags.jsonStart.utf8), next: json),
        ])
    }

    /// Returns the grammar rule for a string between tags, including its closing tag.
    private mutating func text(_ form: TextForm, _ tags: TagNotation) throws(GrammarError) -> Int {
        if let known = taggedTexts[form] { return known }
        let rule: Int
        if form == TextForm() {
            rule = program.taggedText(tags)
        } else {
            var inner = form
            // Most patterns and formats already rule out tags.
            if (try? form.settled().automaton)?.mayContain("<") ?? true {
                let ends = tags.terminators + [tags.likelyEnd].compactMap { $0 }
                inner.rules.avoided.append(.anyOf(ends))
            }
            let closing = program.literal(Array(tags.valueEnd.utf8), next: GrammarProgram.end)
            rule = try unquoted(inner, next: closing)
        }
        taggedTexts[form] = rule
        return rule
    }

    private mutating func unquoted(_ form: TextForm, next: Int) throws(GrammarError) -> Int {
        do throws(PatternError) {
            guard let automaton = try form.settled().automaton else { return next }
            return try program.text(automaton, form, hasEscapes: false, next: next)
        } catch {
            throw document.root.error("has a pattern that \(error.reason)")
        }
    }

    /// Expands every `anyOf` and `oneOf` of the subschemas that apply to one value, and returns the
    /// subschemas of each combination.
    private mutating func choices(_ parts: [SchemaPart]) throws(GrammarError) -> [[SchemaPart]] {
        var result: [[SchemaPart]] = []
        var seen: Set<[SchemaPart]> = []
        var pending = [parts]
        while let next = pending.popLast() {
            let flat = try document.flattened(next)
            guard seen.insert(flat).inserted else { continue }
            try spend(1 + flat.count)
            if let ways = try alternatives(of: flat) {
                pending += ways
            } else {
                result.append(flat)
            }
        }
        return result
    }
}
