import JSON
import Primitives

/// Checks that the alternatives of a JSON Schema `oneOf` don't overlap. A value must match exactly
/// one, so `oneOf` can be compiled like `anyOf` only if nothing generated for one alternative is
/// valid for another.
extension SchemaCompiler {
    mutating func checkOverlap(
        _ ways: [[SchemaPart]], _ part: SchemaPart
    ) throws(GrammarError) {
        guard ways.count <= Limits.exclusiveWayCount else {
            throw part.error("uses 'oneOf' with more than \(Limits.exclusiveWayCount) schemas")
        }
        let flat = try ways.map { way throws(GrammarError) in try document.flattened(way) }
        for (index, way) in flat.enumerated() {
            for (number, other) in flat.enumerated() where index != number {
                guard try !excludes(way, other, depth: 0) else { continue }
                throw part.error(
                    "uses 'oneOf' with schemas \(min(index, number) + 1) and "
                        + "\(max(index, number) + 1) that may allow the same value; "
                        + "'anyOf' is supported")
            }
        }
    }

    /// Whether two `oneOf` alternatives are disjoint: no value generated for the subschemas `way`
    /// is valid for `other`. Returns false if that can't be shown.
    private mutating func excludes(
        _ way: [SchemaPart], _ other: [SchemaPart], depth: Int
    ) throws(GrammarError) -> Bool {
        guard depth < 8, !other.isEmpty else { return false }
        try spend(way.count + other.count)
        if let (ways, others) = try firstAlternatives(way) {
            for alternative in ways {
                let parts = try document.flattened(others + [alternative])
                guard try excludes(parts, other, depth: depth + 1) else { return false }
            }
            return true
        }
        if let (ways, others) = try firstAlternatives(other) {
            for alternative in ways {
                let parts = try document.flattened(others + [alternative])
                guard try excludes(way, parts, depth: depth + 1) else { return false }
            }
            return true
        }
        let facts = try SchemaFacts(way)
        let otherFacts = try SchemaFacts(other)
        try spend(((facts.values?.count ?? 0) * (otherFacts.values?.count ?? 1)) / 64)
        if let values = facts.values {
            for value in try allowed(values, way) where try isAllowed(value, other) {
                return false
            }
            return true
        }
        var types = facts.types
        for part in other { types.formIntersection(try part.types() ?? .all) }
        if let values = otherFacts.values {
            for value in values where try isAllowed(value, way) { return false }
            return true
        }
        if types.isEmpty { return true }
        if types == .string {
            try spend(Limits.schemaWorkCount / 500)
            return areApart(facts.text, otherFacts.text)
        }
        if types == .object { return try excludesObjects(way, other, depth: depth) }
        if types.isSubset(of: .number) { return areApart(facts.number, otherFacts.number) }
        return false
    }

    private func firstAlternatives(
        _ parts: [SchemaPart]
    ) throws(GrammarError) -> (ways: [SchemaPart], others: [SchemaPart])? {
        for (index, part) in parts.enumerated() {
            for keyword in ["anyOf", "oneOf"] where part[keyword] != nil {
                var others = parts
                others[index].hasChosenAny = part.hasChosenAny || keyword == "anyOf"
                others[index].hasChosenOne = part.hasChosenOne || keyword == "oneOf"
                var ways: [SchemaPart] = []
                for (number, value) in try part.list(keyword).enumerated() {
                    ways.append(part.part(keyword, "\(number)", value))
                }
                return (ways, others)
            }
        }
        return nil
    }

    private func areApart(_ left: TextForm, _ right: TextForm) -> Bool {
        if left.maximum ?? .max < right.minimum || right.maximum ?? .max < left.minimum {
            return true
        }
        guard var both = try? left.settled().rules, let others = try? right.settled().rules else {
            return false
        }
        both.add(others)
        return !both.isEmpty && (try? TextAutomaton(both))?.isEmpty ?? false
    }

    private func areApart(_ left: NumberForm, _ right: NumberForm) -> Bool {
        for (low, high) in [(left, right), (right, left)] {
            guard let upper = low.upper, let lower = high.lower else { continue }
            let isTouching = upper.value == lower.value
            if upper.value < lower.value || isTouching && (upper.isExclusive || lower.isExclusive) {
                return true
            }
        }
        return false
    }

    /// Whether every object generated for the `oneOf` alternative `way` is invalid for the
    /// alternative `other`, because it has a property that `other` rejects or lacks one that
    /// `other` requires.
    private mutating func excludesObjects(
        _ way: [SchemaPart], _ other: [SchemaPart], depth: Int
    ) throws(GrammarError) -> Bool {
        let required = try requiredNames(way)
        for name in required {
            let own = try memberParts(name, way)
            let others = try memberParts(name, other)
            if try excludes(own, others, depth: depth + 1) { return true }
        }
        // Properties that the schema does not name are not generated.
        guard way.allSatisfy({ $0["patternProperties"] == nil }),
            way.contains(where: { $0["properties"] != nil }),
            way.allSatisfy({ $0["additionalProperties"]?.bool ?? false == false }),
            way.allSatisfy({ $0["additionalProperties"]?.object == nil })
        else { return false }
        for name in try requiredNames(other) where !required.contains(name) {
            let isNamed = way.contains { $0["properties"]?[name] != nil }
            if !isNamed { return true }
        }
        return false
    }

    private func requiredNames(_ parts: [SchemaPart]) throws(GrammarError) -> [String] {
        var names: [String] = []
        for part in parts { names += try part.requiredNames() }
        return names
    }

    private mutating func memberParts(
        _ name: String, _ parts: [SchemaPart]
    ) throws(GrammarError) -> [SchemaPart] {
        var result: [SchemaPart] = []
        for part in parts { result += try part.memberParts(name, &validator) }
        return try document.flattened(result)
    }
}
