import JSON
import Primitives

/// A JSON Schema and the grammar that it was compiled to.
struct SchemaGrammar: Hashable, Sendable {
    let schema: JSONValue
    /// The tags around the members of the schema's top-level object, or nil for plain JSON.
    let tags: TagNotation?
    /// Those two as bytes. Strings that differ only in their Unicode normalization compare equal,
    /// but have different grammars.
    let key: [UInt8]
    let program: GrammarProgram
    let start: Int

    init(_ schema: JSONValue, tags: TagNotation? = nil) throws(GrammarError) {
        (self.schema, self.tags) = (schema, tags)
        var writer = ByteWriter()
        writer.writeString(JSONText.of(schema))
        tags?.write(into: &writer)
        key = writer.bytes
        var compiler = SchemaCompiler(schema)
        start = try compiler.compile(tags: tags)
        program = compiler.program
    }

    static func == (left: SchemaGrammar, right: SchemaGrammar) -> Bool { left.key == right.key }

    func hash(into hasher: inout Hasher) { hasher.combine(key) }
}

/// Compiles a JSON Schema to a grammar for constrained decoding, with one rule for each set of
/// subschemas that apply to a value together.
struct SchemaCompiler {
    let document: SchemaDocument
    var program = GrammarProgram()
    var validator: SchemaValidator
    private var rules: [[SchemaPart]: Int] = [:]
    private var pending: [(parts: [SchemaPart], rule: Int)] = []
    private var numbers: [NumberForm: Int] = [:]
    private var strings: [TextForm: Int] = [:]
    /// The grammar rules that have been built for strings between tags, by their constraints.
    var taggedTexts: [TextForm: Int] = [:]
    private var workCount = 0

    init(_ schema: JSONValue) {
        document = SchemaDocument(schema)
        validator = SchemaValidator(document)
    }

    mutating func compile(tags: TagNotation?) throws(GrammarError) -> Int {
        let start = if let tags { try arguments(tags) } else { try rule(for: [document.root]) }
        while let (parts, rule) = pending.popLast() {
            program[rule] = .fork(try ways(of: parts))
            try checkSize()
        }
        guard program.prune(from: start) else {
            throw document.root.error("allows no JSON value")
        }
        return start
    }

    func checkSize() throws(GrammarError) {
        guard program.nodes.count <= Limits.grammarNodeCount else {
            throw document.root.error("is too large for constrained decoding")
        }
    }

    /// Returns the grammar rule for a JSON value that satisfies all these subschemas. The rule's
    /// body may be compiled later.
    mutating func rule(for parts: [SchemaPart]) throws(GrammarError) -> Int {
        let parts = try document.flattened(parts)
        if let known = rules[parts] { return known }
        try spend(1 + parts.count)
        let rule = program.add(.fork([]))
        rules[parts] = rule
        pending.append((parts, rule))
        return rule
    }

    /// Counts visited subschemas against the work limit for compiling a JSON Schema, and throws
    /// beyond it. Combined alternatives multiply, so the work must be bounded.
    mutating func spend(_ count: Int) throws(GrammarError) {
        workCount += count
        guard workCount <= Limits.schemaWorkCount else {
            throw document.root.error("has too many subschemas and alternatives")
        }
    }

    private mutating func ways(of parts: [SchemaPart]) throws(GrammarError) -> [Int] {
        guard !parts.isEmpty else { return [program.anyValue().value] }
        if let ways = try alternatives(of: parts) {
            var rules: [Int] = []
            for way in ways { rules.append(try rule(for: way)) }
            return rules
        }
        let facts = try SchemaFacts(parts)
        if let values = facts.values {
            let allowed = try allowed(values, parts)
            return allowed.isEmpty ? [] : [program.values(allowed, next: GrammarProgram.end)]
        }
        return try ways(of: facts, parts)
    }

    /// Keeps the values of a JSON Schema's `enum` or `const` that also satisfy its other
    /// constraints. If none matches the schema's `format`, that keyword is ignored.
    mutating func allowed(
        _ values: [JSONValue], _ parts: [SchemaPart]
    ) throws(GrammarError) -> [JSONValue] {
        defer { validator.passesFormats = false }
        for passesFormats in [false, true] {
            validator.passesFormats = passesFormats
            var allowed: [JSONValue] = []
            for value in values where try isAllowed(value, parts, isListed: true) {
                allowed.append(value)
            }
            if !allowed.isEmpty { return allowed }
        }
        return []
    }

    mutating func isAllowed(
        _ value: JSONValue, _ parts: [SchemaPart], isListed: Bool = false
    ) throws(GrammarError) -> Bool {
        for part in parts {
            guard try validator.acceptsAlone(value, part, depth: 0, isListed: isListed) else {
                return false
            }
        }
        return true
    }

    /// Splits the first `anyOf` or `oneOf` among a value's subschemas into its alternatives, each
    /// combined with the value's other constraints. Returns nil if there is neither.
    mutating func alternatives(of parts: [SchemaPart]) throws(GrammarError) -> [[SchemaPart]]? {
        guard let index = parts.firstIndex(where: { $0["anyOf"] ?? $0["oneOf"] != nil }) else {
            return nil
        }
        let keyword = parts[index]["anyOf"] == nil ? "oneOf" : "anyOf"
        let part = parts[index]
        var others = parts
        if keyword == "anyOf" {
            others[index].hasChosenAny = true
        } else {
            others[index].hasChosenOne = true
        }
        var ways: [[SchemaPart]] = []
        for (number, value) in try part.list(keyword).enumerated() {
            ways.append(others + [part.part(keyword, "\(number)", value)])
        }
        if keyword == "oneOf" { try checkOverlap(ways, part) }
        return ways
    }

    /// Builds one grammar branch for each JSON type that a schema allows.
    mutating func ways(
        of facts: SchemaFacts, _ parts: [SchemaPart]
    ) throws(GrammarError) -> [Int] {
        let end = GrammarProgram.end
        var ways: [Int] = []
        var words: [String] = []
        if facts.types.contains(.null) { words.append("null") }
        if facts.types.contains(.boolean) { words += ["true", "false"] }
        if !words.isEmpty { ways.append(program.words(words.map { Array($0.utf8) }, next: end)) }
        if !facts.types.isDisjoint(with: .number) {
            let rule = numbers[facts.number] ?? program.number(facts.number, next: end)
            numbers[facts.number] = rule
            ways.append(rule)
        }
        if facts.types.contains(.string) { ways.append(try string(facts.text, parts[0])) }
        if facts.types.contains(.array) { ways.append(try array(parts)) }
        if facts.types.contains(.object) { ways.append(try object(parts)) }
        return ways
    }

    /// Returns the grammar rule for JSON strings that satisfy the pattern, format and length
    /// constraints in `form`.
    mutating func string(_ form: TextForm, _ part: SchemaPart) throws(GrammarError) -> Int {
        if let known = strings[form] { return known }
        do throws(PatternError) {
            let rule = try program.string(form, next: GrammarProgram.end)
            strings[form] = rule
            return rule
        } catch {
            throw part.error("has a pattern that \(error.reason)")
        }
    }
}

// MARK: arrays

extension SchemaCompiler {
    /// A JSON Schema's constraints on an array: its prefix items, its remaining items and its
    /// length.
    private struct Items {
        var first: [[SchemaPart]] = []
        var rest: [SchemaPart] = []
        var minimum = 0
        var maximum: Int?
    }

    private func items(of parts: [SchemaPart]) throws(GrammarError) -> Items {
        var items = Items()
        var (minimum, isOpen): (Int?, Bool) = (nil, false)
        var all: [(first: [SchemaPart], rest: SchemaPart?)] = []
        for part in parts {
            all.append(try part.itemParts())
            minimum = try part.count("minItems").map { max($0, minimum ?? 0) } ?? minimum
            if let count = try part.count("maxItems") {
                items.maximum = min(items.maximum ?? count, count)
            }
        }
        let firstCount = all.map(\.first.count).max() ?? 0
        for index in 0..<firstCount {
            items.first.append(
                all.compactMap { index < $0.first.count ? $0.first[index] : $0.rest })
        }
        items.rest = all.compactMap(\.rest)
        isOpen = firstCount == 0 || !items.rest.isEmpty || firstCount < minimum ?? 0
        if !isOpen { items.maximum = min(items.maximum ?? firstCount, firstCount) }
        // Without `minItems`, assume that all prefix items are wanted.
        items.minimum = minimum ?? min(firstCount, items.maximum ?? firstCount)
        return items
    }

    fileprivate mutating func array(_ parts: [SchemaPart]) throws(GrammarError) -> Int {
        let items = try items(of: parts)
        let end = GrammarProgram.end
        if parts.contains(where: { $0["uniqueItems"]?.bool == true }), items.maximum ?? 2 > 1 {
            return try uniqueList(items, parts[0])
        }
        let rest = try rule(for: items.rest)
        guard !items.first.isEmpty else {
            return program.list(
                "[", "]", of: rest, minimum: items.minimum, maximum: items.maximum, next: end)
        }
        let (minimum, maximum) = (items.minimum, items.maximum ?? .max)
        let bracket = program.byte("]", next: end)
        let closing = program.space(next: bracket)
        var next = closing
        if maximum > items.first.count {
            next = program.add(
                .loop(
                    body: program.commaAnd(rest), minimum: max(0, minimum - items.first.count),
                    maximum: items.maximum.map { $0 - items.first.count }, next: closing))
        }
        for index in items.first.indices.reversed() where index < maximum {
            let element = program.add(.call(try rule(for: items.first[index]), next: next))
            let isFirst = index == 0
            var ways = [
                isFirst ? element : program.byte(",", next: program.space(next: element))
            ]
            if index >= minimum { ways.append(isFirst ? bracket : closing) }
            next = program.fork(ways)
        }
        return program.byte("[", next: maximum == 0 ? bracket : program.space(next: next))
    }

    /// Compiles a JSON Schema array with `uniqueItems` whose items have only a few possible values.
    /// The grammar gets one node for each subset of values already used.
    private mutating func uniqueList(_ items: Items, _ part: SchemaPart) throws(GrammarError) -> Int
    {
        let parts = try document.flattened(items.rest)
        let isSimple = items.first.isEmpty && !parts.contains { $0["anyOf"] ?? $0["oneOf"] != nil }
        var values: [JSONValue] = []
        for value in try isSimple ? allowed(SchemaFacts(parts).values ?? [], parts) : []
        where !values.contains(where: { $0.isSame(as: value) }) {
            values.append(value)
        }
        guard !values.isEmpty, values.count <= Limits.uniqueValueCount else {
            throw part.error(
                "uses 'uniqueItems' on items that aren't a choice of at most "
                    + "\(Limits.uniqueValueCount) values, which is not supported")
        }
        let bracket = program.byte("]", next: GrammarProgram.end)
        let closing = program.space(next: bracket)
        // Indexed by the bitmask of the values written so far.
        var nodes = Array(repeating: 0, count: 1 << values.count)
        for written in nodes.indices.reversed() {
            let count = written.nonzeroBitCount
            var ways: [Int] = []
            if count >= items.minimum { ways.append(count == 0 ? bracket : closing) }
            for (index, value) in values.enumerated()
            where written >> index & 1 == 0 && count < items.maximum ?? .max {
                let element = program.values([value], next: nodes[written | 1 << index])
                ways.append(
                    count == 0 ? element : program.byte(",", next: program.space(next: element)))
            }
            nodes[written] = program.add(.fork(ways))
        }
        return program.byte("[", next: program.space(next: nodes[0]))
    }
}
