import JSON
package import Primitives

/// A grammar as an order carries it to another computer. See "Constraints" in Protocol.md.
extension Grammar {
    /// Stands for the texts that each schema allows. Raise it whenever those change, so that nodes
    /// of different releases never decode for each other with different masks.
    package static let revision: UInt8 = 1

    private enum Tag: UInt8 {
        case literal, json, object, schema, taggedSchema, textUpTo, textWithout, sequence, choice
        case repetition, pattern
    }

    /// Nil if a schema has a number that JSON text can't express.
    package var encoded: [UInt8]? {
        var writer = ByteWriter()
        writer.write(Self.revision)
        return write(into: &writer) ? writer.bytes : nil
    }

    /// Throws if the bytes are malformed, of another revision, or beyond a limit.
    package init(decoding bytes: [UInt8]) throws {
        var (reader, nodeCount) = (ByteReader(bytes), 0)
        guard try reader.readUInt8() == Self.revision else { throw WireError.invalid }
        self = try Self.read(from: &reader, depth: 1, nodeCount: &nodeCount)
        try reader.finish()
    }

    private func write(into writer: inout ByteWriter) -> Bool {
        func write(_ tag: Tag, _ bytes: [UInt8]) {
            writer.write(tag.rawValue)
            writer.writeBlob(bytes)
        }
        switch part {
        case .literal(let bytes): write(.literal, bytes)
        case .json: writer.write(Tag.json.rawValue)
        case .object: writer.write(Tag.object.rawValue)
        case .pattern(let pattern): write(.pattern, pattern.source)
        case .text(let bytes): write(.textUpTo, bytes)
        case .textWithout(let bytes): write(.textWithout, bytes)
        case .schema(let compiled):
            var reader = ByteReader(compiled.key)
            guard (try? JSONValue(parsing: reader.readBlob(limit: .max))) == compiled.schema else {
                return false
            }
            writer.write((compiled.tags == nil ? Tag.schema : .taggedSchema).rawValue)
            writer.write(compiled.key)
        case .sequence(let parts): return Self.write(.sequence, parts, into: &writer)
        case .choice(let parts): return Self.write(.choice, parts, into: &writer)
        case .repetition(let body, let minimum, let maximum):
            writer.write(Tag.repetition.rawValue)
            writer.writeVarint(minimum)
            writer.writeVarint(maximum.map { $0 + 1 } ?? 0)
            return body.write(into: &writer)
        }
        return true
    }

    private static func write(_ tag: Tag, _ parts: [Grammar], into writer: inout ByteWriter) -> Bool
    {
        writer.write(tag.rawValue)
        writer.writeVarint(parts.count)
        return parts.allSatisfy { $0.write(into: &writer) }
    }

    private static func read(from reader: inout ByteReader, depth: Int, nodeCount: inout Int) throws
        -> Grammar
    {
        guard depth <= Limits.grammarDepth, nodeCount <= Limits.receivedGrammarNodeCount,
            let tag = Tag(rawValue: try reader.readUInt8())
        else { throw WireError.invalid }
        func next() throws -> Grammar {
            try read(from: &reader, depth: depth + 1, nodeCount: &nodeCount)
        }
        let part: Part
        switch tag {
        case .literal: part = .literal(try reader.readBlob(limit: .max))
        case .json: part = .json
        case .object: part = .object
        case .textUpTo: part = .text(upTo: try reader.readBlob(limit: Limits.delimiterByteCount))
        case .textWithout:
            part = .textWithout(try reader.readBlob(limit: Limits.delimiterByteCount))
        case .schema, .taggedSchema:
            let schema = try JSONValue(parsing: try reader.readBlob(limit: .max))
            let tags = tag == .schema ? nil : try TagNotation(from: &reader)
            part = .schema(try SchemaGrammar(schema, tags: tags))
        case .pattern:
            part = .pattern(try PatternGrammar(reader.readString(limit: Limits.patternByteCount)))
        case .sequence, .choice:
            var parts: [Grammar] = []
            for _ in 0..<(try reader.readCount(limit: .max)) { parts.append(try next()) }
            return tag == .sequence ? .sequence(parts) : .choice(parts)
        case .repetition:
            let minimum = try reader.readCount(limit: Limits.positionCount)
            let end = try reader.readCount(limit: Limits.positionCount)
            return .repetition(of: try next(), minimum: minimum, maximum: end == 0 ? nil : end - 1)
        }
        nodeCount += Grammar(part: part).nodeCount
        return Grammar(part: part)
    }

    /// About how many nodes the grammar compiles to, on which its memory depends.
    package var nodeCount: Int {
        switch part {
        case .json, .object: 1
        case .literal(let bytes): bytes.count
        case .text(let bytes), .textWithout(let bytes): 3 * bytes.count
        case .schema(let schema): schema.program.nodes.count
        case .pattern(let pattern): pattern.program.nodes.count
        case .sequence(let parts), .choice(let parts): parts.reduce(1) { $0 + $1.nodeCount }
        case .repetition(let body, _, _): 1 + body.nodeCount
        }
    }
}

extension TagNotation {
    func write(into writer: inout ByteWriter) {
        for text in [nameStart, nameEnd, textStart, jsonStart, closingTag, valueEnd] {
            writer.writeString(text)
        }
        writer.writeVarint(callEnds.count)
        for text in callEnds { writer.writeString(text) }
        writer.write(UInt8(areTokens ? 1 : 0))
    }

    fileprivate init(from reader: inout ByteReader) throws(WireError) {
        self.init()
        func text() throws(WireError) -> String {
            try reader.readString(limit: Limits.delimiterByteCount)
        }
        (nameStart, nameEnd, textStart) = (try text(), try text(), try text())
        (jsonStart, closingTag, valueEnd) = (try text(), try text(), try text())
        for _ in 0..<(try reader.readCount(limit: Limits.callEndCount)) {
            callEnds.append(try text())
        }
        areTokens = try reader.readUInt8() & 1 != 0
        guard !closingTag.isEmpty else { throw .invalid }
    }
}

/// Limits on a grammar that another computer has sent.
extension Limits {
    /// How deeply its parts may be nested.
    static let grammarDepth = 32
    /// The number of compiled nodes from which it may have no further part.
    static let receivedGrammarNodeCount = 2 * grammarNodeCount
    /// The grammar positions that one of its token masks may take to compute.
    package static let maskEffortCount = 1_000_000
    /// The length of a tag, or of a text that ends free text.
    static let delimiterByteCount = 128
    /// The number of tags that may follow a tool call's last argument.
    static let callEndCount = 8
}
