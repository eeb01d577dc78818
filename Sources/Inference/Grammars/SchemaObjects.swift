import JSON
import Primitives

/// Compiles JSON Schema objects to grammars. Properties may come in any order.
extension SchemaCompiler {
    /// A JSON Schema's constraints on an object: its named properties, its other properties and
    /// their number.
    struct Members {
        /// An object property that a JSON Schema names: whether it is required, and the subschemas
        /// for its value.
        struct Named {
            var name: String
            var isRequired: Bool
            var parts: [SchemaPart]
        }

        var named: [Named] = []
        /// The constraints on the names and values of object properties that a JSON Schema does not
        /// name.
        var others: [(name: TextForm, parts: [SchemaPart])] = []
        var minimum = 0
        var maximum: Int?
    }

    mutating func object(_ parts: [SchemaPart]) throws(GrammarError) -> Int {
        let members = try members(of: parts)
        var named: [MemberList.Named] = []
        for member in members.named {
            let rest = program.colon(next: try rule(for: member.parts))
            let key = Array(JSONText.quoted(member.name).utf8)
            named.append(.init(key: key, rest: rest, isRequired: member.isRequired))
        }
        var others: [Int] = []
        for other in members.others {
            let name = try string(other.name, parts.first ?? document.root)
            others.append(program.member(name: name, value: try rule(for: other.parts)))
        }
        let other = others.isEmpty ? nil : program.fork(others)
        if let other, named.isEmpty {
            return program.list(
                "{", "}", of: other, minimum: members.minimum, maximum: members.maximum,
                next: GrammarProgram.end)
        }
        return program.object(
            named, unlisted: other, minimum: members.minimum, maximum: members.maximum,
            next: GrammarProgram.end)
    }

    mutating func members(of parts: [SchemaPart]) throws(GrammarError) -> Members {
        var members = Members()
        var required: Set<String> = []
        var names: [String] = []
        for part in parts {
            members.minimum = max(members.minimum, try part.count("minProperties") ?? 0)
            if let count = try part.count("maxProperties") {
                members.maximum = min(members.maximum ?? count, count)
            }
            names += try part.members("properties")?.keys ?? []
        }
        for part in parts {
            let more = try part.requiredNames()
            names += more
            required.formUnion(more)
        }
        let listed = try listedNames(parts)
        names += listed ?? []
        var seen: Set<String> = []
        for name in names where seen.insert(name).inserted {
            var holding: [SchemaPart] = []
            for part in parts {
                holding += try part.memberParts(name, &validator)
                if let names = part["propertyNames"] {
                    let names = part.part("propertyNames", nil, names)
                    let isAllowed = try validator.accepts(.string(name), names, depth: 0)
                    if !isAllowed { holding.append(part.part("propertyNames", name, .bool(false))) }
                }
            }
            members.named.append(
                .init(name: name, isRequired: required.contains(name), parts: holding))
        }
        if listed == nil { members.others = try others(parts, named: members.named.map(\.name)) }
        return members
    }

    /// The property names that a JSON Schema's `propertyNames` lists with `enum` or `const`, or nil
    /// if it has no such list.
    private func listedNames(_ parts: [SchemaPart]) throws(GrammarError) -> [String]? {
        for part in parts {
            guard let names = part["propertyNames"] else { continue }
            let flat = try document.flattened([part.part("propertyNames", nil, names)])
            if let values = try SchemaFacts(flat).values { return values.compactMap(\.string) }
        }
        return nil
    }

    /// The constraints on object properties that a JSON Schema does not name. Unless the schema
    /// mentions such extra properties, the grammar allows them only if it has no `properties` at
    /// all.
    private func others(
        _ parts: [SchemaPart], named: [String]
    ) throws(GrammarError) -> [(name: TextForm, parts: [SchemaPart])] {
        var form = TextForm()
        if !named.isEmpty { form.rules.avoided.append(.words(named)) }
        for part in parts {
            guard let names = part["propertyNames"] else { continue }
            let flat = try document.flattened([part.part("propertyNames", nil, names)])
            guard !flat.contains(where: { $0["anyOf"] ?? $0["oneOf"] != nil }) else {
                throw part.error("uses 'propertyNames' with alternatives, which is not supported")
            }
            form.add(try SchemaFacts(flat).text)
        }
        var result: [(name: TextForm, parts: [SchemaPart])] = []
        let patterned = parts.filter { $0["patternProperties"] != nil }
        if let part = patterned.first, let patterns = try part.members("patternProperties") {
            guard parts.allSatisfy({ $0 == part || $0["additionalProperties"] == nil }),
                patterned.count == 1
            else {
                throw part.error(
                    "uses 'patternProperties' together with other subschemas for additional "
                        + "properties")
            }
            for (pattern, value) in zip(patterns.keys, patterns.values) {
                let rules = try part.rules(pattern)
                guard rules.avoided.isEmpty, rules.matched.count == 1 else {
                    throw part.error("uses 'patternProperties' with a lookahead")
                }
                var own = form
                own.rules.add(rules)
                result.append((own, [part.part("patternProperties", pattern, value)]))
                // Later patterns exclude the names that this one matches.
                form.rules.avoided += rules.matched
            }
        }
        let values = parts.compactMap { part in
            part["additionalProperties"].map { part.part("additionalProperties", nil, $0) }
        }
        let isFree = parts.allSatisfy { $0["properties"] == nil } && patterned.isEmpty
        if !values.isEmpty || isFree { result.append((form, values)) }
        return result.filter { !$0.parts.contains { $0.value == .bool(false) } }
    }
}
