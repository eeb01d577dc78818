import Checkpoints
import Primitives

/// Parses a `tokenizer.model`, which is SentencePiece's `ModelProto` protocol buffer
/// (`sentencepiece_model.proto` in google/sentencepiece). Only the fields that are needed are kept.
struct SentencePieceFile {
    static let name = "tokenizer.model"

    private(set) var tokens: [[UInt8]] = []
    private(set) var scores: [Float] = []
    private(set) var types: [TokenizerModel.TokenType] = []
    /// A SentencePiece model's algorithm. The default is unigram, because unigram files omit this
    /// field.
    private(set) var kind = TokenizerModel.Kind.unigram
    private(set) var unknownID = 0
    private(set) var bosID = 1
    private(set) var eosID = 2
    private(set) var addsSpacePrefix = true
    private(set) var removesExtraSpaces = true
    /// A SentencePiece model's precompiled character replacement table, the first normalization
    /// step. Empty if the model does not normalize text.
    private(set) var replacementTable: [UInt8] = []

    init(_ bytes: [UInt8]) throws(CheckpointError) {
        try Self.forEachField(of: bytes, at: 0) { field throws(CheckpointError) in
            switch (field.number, field.value) {
            case (1, .bytes(let token)): try appendToken(token, at: field.offset)
            case (2, .bytes(let trainer)): try readTrainer(trainer, at: field.offset)
            case (3, .bytes(let normalizer)): try readNormalizer(normalizer, at: field.offset)
            default: break
            }
        }
    }

    private mutating func appendToken(_ bytes: [UInt8], at offset: Int) throws(CheckpointError) {
        tokens.append([])
        scores.append(0)
        types.append(.normal)
        guard tokens.count <= Limits.vocabularyCount else {
            throw Self.wrong(offset, "at most \(Limits.vocabularyCount) tokens", "more")
        }
        let last = tokens.count - 1
        try Self.forEachField(of: bytes, at: offset) { field throws(CheckpointError) in
            switch (field.number, field.value) {
            case (1, .bytes(let text)): tokens[last] = text
            case (2, .fixed32(let bits)): scores[last] = Float(bitPattern: bits)
            case (3, .varint(let number)):
                guard let type = UInt8(exactly: number),
                    let type = TokenizerModel.TokenType(rawValue: type)
                else { throw Self.wrong(field.offset, "a type from 1 to 6", "\(number)") }
                types[last] = type
            default: break
            }
        }
    }

    private mutating func readTrainer(_ bytes: [UInt8], at offset: Int) throws(CheckpointError) {
        try Self.forEachField(of: bytes, at: offset) { field throws(CheckpointError) in
            guard case .varint(let value) = field.value else { return }
            // Negative IDs, which mean that the token is absent, are ten-byte varints.
            let id = Int(Int64(bitPattern: value))
            switch field.number {
            case 3:
                let kinds: [UInt64: TokenizerModel.Kind] = [1: .unigram, 2: .sentencePiece]
                guard let known = kinds[value] else {
                    throw .unsupported(
                        file: Self.name, what: "SentencePiece model type", found: "\(value)",
                        supported: ["1 (unigram)", "2 (BPE)"])
                }
                kind = known
            case 24 where value != 0:
                throw .unsupported(
                    file: Self.name,
                    what: "whitespace marker position (treat_whitespace_as_suffix)",
                    found: "after words", supported: ["before words"])
            case 40: unknownID = id
            case 41: bosID = id
            case 42: eosID = id
            default: break
            }
        }
    }

    private mutating func readNormalizer(_ bytes: [UInt8], at offset: Int) throws(CheckpointError) {
        try Self.forEachField(of: bytes, at: offset) { field throws(CheckpointError) in
            switch (field.number, field.value) {
            case (2, .bytes(let table)): replacementTable = table
            case (3, .varint(let value)): addsSpacePrefix = value != 0
            case (4, .varint(let value)): removesExtraSpaces = value != 0
            default: break
            }
        }
    }

    // MARK: protocol buffers

    /// The value of a protocol buffer field, by wire type.
    private enum FieldValue {
        case varint(UInt64)
        case fixed32(UInt32)
        case fixed64(UInt64)
        case bytes([UInt8])
    }

    /// A field of a protocol buffer message.
    private struct Field {
        var number: UInt64
        var value: FieldValue
        /// The file offset of a protocol buffer field's value, for error messages.
        var offset: Int
    }

    private static func wrong(_ offset: Int, _ expected: String, _ found: String) -> CheckpointError
    {
        .malformed(file: name, offset: offset, expected: expected, found: found)
    }

    private static func forEachField(
        of bytes: [UInt8], at base: Int, _ body: (Field) throws(CheckpointError) -> Void
    ) throws(CheckpointError) {
        var reader = ByteReader(bytes)
        while !reader.isAtEnd {
            let field: Field
            do throws(WireError) {
                field = try readField(&reader, base: base)
            } catch {
                throw wrong(base + reader.index, "a protocol buffer field", "\(error) input")
            }
            try body(field)
        }
    }

    private static func readField(_ reader: inout ByteReader, base: Int) throws(WireError) -> Field
    {
        let tag = try reader.readVarint()
        let value: FieldValue
        switch tag & 7 {
        case 0: value = .varint(try reader.readVarint())
        case 1: value = .fixed64(try reader.readUInt64())
        case 2: value = .bytes(try reader.readBlob(limit: reader.remaining))
        case 5: value = .fixed32(try reader.readUInt32())
        default: throw .invalid
        }
        var offset = base + reader.index
        if case .bytes(let bytes) = value { offset -= bytes.count }
        return Field(number: tag >> 3, value: value, offset: offset)
    }
}

extension TokenizerModel {
    /// Loads a tokenizer from a SentencePiece `tokenizer.model`, along with any tokens that
    /// auxiliary files add.
    init(sentencePiece region: Region, _ checkpoint: Checkpoint) throws(CheckpointError) {
        let file = try SentencePieceFile(region.bytes)
        self.init(kind: file.kind, tokens: file.tokens, types: file.types)
        scores = file.scores.map { Double($0) }
        // A byte token must never match its literal name, such as `<0x0A>`, in the text.
        if kind == .unigram {
            for id in types.indices where types[id] == .byte { scores[id] = -.infinity }
        }
        fusesUnknown = true
        if !file.replacementTable.isEmpty {
            normalizations.append(.replacedByTable(file.replacementTable, .longest))
        }
        if file.removesExtraSpaces {
            normalizations += [
                .replacedMatches(#"\A +| +\z"#, by: ""), .replacedMatches(" +", by: " "),
            ]
        }
        if file.addsSpacePrefix {
            normalizations.append(.prefixed("▁"))
            dropsFirstSpace = true
        }
        normalizations.append(.replaced(" ", by: "▁"))
        try addTokens(of: checkpoint)
        func valid(_ id: Int) -> Int? { tokens.indices.contains(id) ? id : nil }
        let metadata = checkpoint.metadata
        let begin = try metadata.integers("tokenizer.ggml.bos_token_id")?.first.map { Int($0) }
        bosID = begin.flatMap(valid) ?? valid(file.bosID)
        unknownID = valid(file.unknownID)
        let ends = try metadata.integers("tokenizer.ggml.eos_token_id")?.map { Int($0) }
        eosIDs = ends ?? valid(file.eosID).map { [$0] } ?? []
        try keepEnds(metadata)
        if try metadata.bool("tokenizer.ggml.add_bos_token") ?? true {
            prefixIDs = [bosID].compactMap { $0 }
        }
        if try metadata.bool("tokenizer.ggml.add_eos_token") ?? false {
            suffixIDs = Array(eosIDs.prefix(1))
        }
        chatTemplate = try metadata.string("tokenizer.chat_template")
    }
}
