import Primitives

extension TokenizerModel {
    /// The magic number that starts a serialized tokenizer, which includes the format version.
    private static let magic = Array("BTK1".utf8)

    private var flags: UInt8 {
        let all = [
            ignoresMerges, takesLineFeedsWhole, dropsFirstSpace, fusesUnknown, cutsLongestFirst,
        ]
        return all.enumerated().reduce(0) { $0 | ($1.element ? 1 << UInt8($1.offset) : 0) }
    }

    /// Serializes the tokenizer in its canonical binary format, as specified in model-format.md.
    public func encode() -> [UInt8] {
        var writer = ByteWriter(reserving: 16 * tokens.count)
        writer.write(Self.magic)
        writer.write(kind.rawValue)
        writer.write(flags)
        writer.writeVarint(tokens.count)
        for id in tokens.indices {
            writer.write(types[id].rawValue | traits[id].rawValue << 3)
            writer.writeBlob(tokens[id])
        }
        for score in scores {
            if kind == .unigram {
                writer.write(score.bitPattern)
            } else {
                writer.write(Float(score).bitPattern)
            }
        }
        writer.writeVarint(merges.count)
        for merge in merges {
            writer.writeVarint(merge.left)
            writer.writeVarint(merge.right)
            writer.writeVarint(merge.result)
        }
        writer.writeVarint(normalizations.count)
        for step in normalizations { step.encode(into: &writer) }
        writer.writeVarint(splittings.count)
        for step in splittings { step.encode(into: &writer) }
        writer.writeVarint(wordCharacterCount)
        for ids in [prefixIDs, suffixIDs] {
            writer.writeVarint(ids.count)
            for id in ids { writer.writeVarint(id) }
        }
        // IDs are stored plus one, so that 0 can mean absent.
        writer.writeVarint(bosID.map { $0 + 1 } ?? 0)
        writer.writeVarint(unknownID.map { $0 + 1 } ?? 0)
        writer.writeVarint(eosIDs.count)
        for id in eosIDs { writer.writeVarint(id) }
        writeChat(into: &writer)
        return writer.bytes
    }

    /// Deserializes a tokenizer from its canonical binary format. Throws if the input is malformed,
    /// exceeds a limit or is inconsistent. Never allocates more than a small multiple of the
    /// input's size.
    public init(decoding bytes: [UInt8]) throws(TokenizerError) {
        var reader = ByteReader(bytes)
        do throws(WireError) {
            self = try Self(reading: &reader)
            try reader.finish()
        } catch {
            throw .invalid(
                place: "byte \(reader.index)", expected: "a valid encoded tokenizer",
                found: "malformed input (\(error))")
        }
        try check()
    }

    private init(reading reader: inout ByteReader) throws(WireError) {
        guard try reader.readBytes(4) == Self.magic,
            let kind = Kind(rawValue: try reader.readUInt8())
        else { throw .invalid }
        let flags = try reader.readUInt8()
        guard flags < 32 else { throw .invalid }
        self.init(kind: kind, tokens: [], types: [])
        try readVocabulary(&reader)
        let stepLimit = Limits.tokenizerStepCount
        for _ in 0..<(try reader.readCount(limit: stepLimit)) {
            normalizations.append(try Normalization(reading: &reader))
        }
        for _ in 0..<(try reader.readCount(limit: stepLimit)) {
            splittings.append(try Splitting(reading: &reader))
        }
        wordCharacterCount = try reader.readCount(limit: Limits.tokenByteCount)
        ignoresMerges = flags & 1 != 0
        takesLineFeedsWhole = flags & 2 != 0
        dropsFirstSpace = flags & 4 != 0
        fusesUnknown = flags & 8 != 0
        cutsLongestFirst = flags & 16 != 0
        prefixIDs = try readIDs(&reader, limit: 8)
        suffixIDs = try readIDs(&reader, limit: 8)
        let bos = try reader.readCount(limit: tokens.count)
        bosID = bos == 0 ? nil : bos - 1
        let unknown = try reader.readCount(limit: tokens.count)
        unknownID = unknown == 0 ? nil : unknown - 1
        eosIDs = try readIDs(&reader, limit: 64)
        try readChat(&reader)
    }

    private mutating func readVocabulary(_ reader: inout ByteReader) throws(WireError) {
        let count = try reader.readCount(limit: min(Limits.vocabularyCount, reader.remaining / 2))
        for _ in 0..<count {
            let byte = try reader.readUInt8()
            guard let type = TokenType(rawValue: byte & 7) else { throw .invalid }
            types.append(type)
            traits.append(TokenTraits(rawValue: byte >> 3))
            tokens.append(try reader.readBlob(limit: Limits.tokenByteCount))
        }
        switch kind {
        case .sentencePiece:
            for _ in 0..<count {
                scores.append(Double(Float(bitPattern: try reader.readUInt32())))
            }
        case .unigram:
            for _ in 0..<count { scores.append(Double(bitPattern: try reader.readUInt64())) }
        default: break
        }
        let mergeCount = try reader.readCount(
            limit: min(Limits.vocabularyCount, reader.remaining / 3))
        merges.reserveCapacity(mergeCount)
        for _ in 0..<mergeCount {
            merges.append(
                Merge(
                    left: try reader.readCount(limit: count),
                    right: try reader.readCount(limit: count),
                    result: try reader.readCount(limit: count)))
        }
    }

    private func readIDs(_ reader: inout ByteReader, limit: Int) throws(WireError) -> [Int] {
        var ids: [Int] = []
        for _ in 0..<(try reader.readCount(limit: limit)) {
            ids.append(try reader.readCount(limit: tokens.count))
        }
        return ids
    }
}

extension Normalization {
    /// Serializes a tokenizer's normalization step as a tag byte and its operands, as specified in
    /// docs/specs/model-format.md.
    func encode(into writer: inout ByteWriter) {
        switch self {
        case .composed: writer.write(UInt8(1))
        case .decomposed: writer.write(UInt8(2))
        case .compatiblyComposed: writer.write(UInt8(3))
        case .compatiblyDecomposed: writer.write(UInt8(4))
        case .baseCharacters: writer.write(UInt8(5))
        case .lowercased: writer.write(UInt8(6))
        case .withoutAccents: writer.write(UInt8(7))
        case .withoutMarks: writer.write(UInt8(8))
        case .withoutControls: writer.write(UInt8(9))
        case .cleaned: writer.write(UInt8(10))
        case .spacedIdeographs: writer.write(UInt8(11))
        case .trimmed(let left, let right):
            writer.write(UInt8(12))
            writer.write(UInt8(left ? 1 : 0) | UInt8(right ? 2 : 0))
        case .prefixed(let text):
            writer.write(UInt8(13))
            writer.writeString(text)
        case .replaced(let old, let new):
            writer.write(UInt8(14))
            writer.writeString(old)
            writer.writeString(new)
        case .replacedMatches(let pattern, let new):
            writer.write(UInt8(15))
            writer.writeString(pattern)
            writer.writeString(new)
        case .replacedByTable(let table, let reading):
            writer.write(UInt8(16))
            writer.write(reading.rawValue)
            writer.writeBlob(table)
        }
    }

    init(reading reader: inout ByteReader) throws(WireError) {
        let limit = Limits.tokenByteCount
        switch try reader.readUInt8() {
        case 1: self = .composed
        case 2: self = .decomposed
        case 3: self = .compatiblyComposed
        case 4: self = .compatiblyDecomposed
        case 5: self = .baseCharacters
        case 6: self = .lowercased
        case 7: self = .withoutAccents
        case 8: self = .withoutMarks
        case 9: self = .withoutControls
        case 10: self = .cleaned
        case 11: self = .spacedIdeographs
        case 12:
            let sides = try reader.readUInt8()
            guard sides < 4 else { throw .invalid }
            self = .trimmed(left: sides & 1 != 0, right: sides & 2 != 0)
        case 13: self = .prefixed(try reader.readString(limit: limit))
        case 14:
            let old = try reader.readString(limit: limit)
            self = .replaced(old, by: try reader.readString(limit: limit))
        case 15:
            let pattern = try reader.readString(limit: limit)
            self = .replacedMatches(pattern, by: try reader.readString(limit: limit))
        case 16:
            guard let reading = TableReading(rawValue: try reader.readUInt8()) else {
                throw .invalid
            }
            let table = try reader.readBlob(limit: Limits.replacementTableByteCount)
            self = .replacedByTable(table, reading)
        default: throw .invalid
        }
    }
}

extension Splitting {
    /// Serializes a pre-tokenizer step as a tag byte and its operands (see model-format.md).
    func encode(into writer: inout ByteWriter) {
        switch self {
        case .pattern(let text, let behavior, let isInverted):
            writer.write(UInt8(1))
            writer.write(behavior.rawValue | (isInverted ? 0x80 : 0))
            writer.writeString(text)
        case .spacePrefix: writer.write(UInt8(2))
        case .spaceMarks(let prefix, let splits):
            writer.write(UInt8(3))
            writer.write(prefix.rawValue | (splits ? 0x80 : 0))
        case .byteToUnicode: writer.write(UInt8(4))
        }
    }

    init(reading reader: inout ByteReader) throws(WireError) {
        switch try reader.readUInt8() {
        case 1:
            let byte = try reader.readUInt8()
            guard let behavior = Behavior(rawValue: byte & 0x7F) else { throw .invalid }
            let text = try reader.readString(limit: Limits.tokenByteCount)
            self = .pattern(text, behavior, isInverted: byte & 0x80 != 0)
        case 2: self = .spacePrefix
        case 3:
            let byte = try reader.readUInt8()
            guard let prefix = MarkPrefix(rawValue: byte & 0x7F) else { throw .invalid }
            self = .spaceMarks(prefix, splits: byte & 0x80 != 0)
        case 4: self = .byteToUnicode
        default: throw .invalid
        }
    }
}

// MARK: chats

extension TokenizerModel {
    /// Serializes a tokenizer's chat data: a byte of flags for the parts that are present, then the
    /// chat templates and the strings that they use, such as `bos_token`.
    func writeChat(into writer: inout ByteWriter) {
        guard let chatTemplate else { return writer.write(UInt8(0)) }
        writer.write(
            1 | (toolTemplate == nil ? 0 : 2) as UInt8 | (templateTexts == nil ? 0 : 4))
        writer.writeString(chatTemplate)
        if let toolTemplate { writer.writeString(toolTemplate) }
        guard let templateTexts else { return }
        writer.writeVarint(templateTexts.count)
        for text in templateTexts {
            writer.writeString(text.name)
            writer.writeString(text.text)
        }
    }

    mutating func readChat(_ reader: inout ByteReader) throws(WireError) {
        let parts = try reader.readUInt8()
        guard parts < 8, parts == 0 || parts & 1 != 0 else { throw .invalid }
        let limit = Limits.chatTemplateByteCount
        if parts & 1 != 0 { chatTemplate = try reader.readString(limit: limit) }
        if parts & 2 != 0 { toolTemplate = try reader.readString(limit: limit) }
        guard parts & 4 != 0 else { return }
        var texts: [TemplateText] = []
        for _ in 0..<(try reader.readCount(limit: Limits.templateTextCount)) {
            texts.append(
                TemplateText(
                    name: try reader.readString(limit: Limits.tokenByteCount),
                    text: try reader.readString(limit: Limits.tokenByteCount)))
        }
        templateTexts = texts
    }
}
