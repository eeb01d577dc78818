import Checkpoints
import Primitives

/// Parses a vocabulary in tiktoken's format, such as Kimi's `tiktoken.model`. Each line has a
/// token's bytes in base64, a space, and the token's rank, which is also its ID.
struct TiktokenFile {
    let name: String
    /// The regular tokens of a tiktoken vocabulary, in ID order.
    private(set) var tokens: [[UInt8]] = []

    /// The name of a checkpoint's `tiktoken.model` or `*.tiktoken` file, or nil if it has none.
    static func name(in checkpoint: Checkpoint) -> String? {
        checkpoint.files.map(\.name).filter(SafetensorsDirectory.isTiktoken).min()
    }

    /// Whether a `tokenizer.model` is in tiktoken's format rather than SentencePiece's, judging by
    /// its first line.
    static func isFormat(of region: Region) -> Bool {
        let start = region.bytes(in: 0..<min(region.byteCount, 64))
        return entry(start.prefix { $0 != UInt8(ascii: "\n") }) != nil
    }

    /// Reads a tiktoken vocabulary. Throws unless its tokens are distinct, include every single
    /// byte, and have ranks that count from 0 without gaps, in any order.
    init(_ bytes: [UInt8], name: String) throws(CheckpointError) {
        self.name = name
        let lines = bytes.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
        let count = lines.count { !$0.allSatisfy(Self.isSpace) }
        guard count <= Limits.vocabularyCount else {
            throw wrong(nil, "at most \(Limits.vocabularyCount) tokens", "\(count)")
        }
        tokens = Array(repeating: [], count: count)
        var seen = Set<[UInt8]>(minimumCapacity: count)
        for (index, line) in lines.enumerated() where !line.allSatisfy(Self.isSpace) {
            guard let (token, rank) = Self.entry(line) else {
                let text = String(decoding: line.prefix(60), as: UTF8.self).debugDescription
                throw wrong(index + 1, "a token in base64, a space and a rank", text)
            }
            guard token.count <= Limits.tokenByteCount else {
                throw wrong(
                    index + 1, "a token of at most \(Limits.tokenByteCount) bytes", "\(token.count)"
                )
            }
            guard tokens.indices.contains(rank) else {
                throw wrong(index + 1, "a rank from 0 to \(count - 1)", "\(rank)")
            }
            guard tokens[rank].isEmpty else {
                throw wrong(index + 1, "a new rank", "\(rank) for the second time")
            }
            guard seen.insert(token).inserted else {
                throw wrong(index + 1, "a new token", "one from an earlier line")
            }
            tokens[rank] = token
        }
        if let byte = (UInt8.min...UInt8.max).first(where: { !seen.contains([$0]) }) {
            throw wrong(nil, "a token for every byte", "none for byte \(byte)")
        }
        let longCount = tokens.count { $0.count > Limits.mergedTokenByteCount }
        guard longCount <= Limits.longRankedTokenCount else {
            throw wrong(
                nil,
                "at most \(Limits.longRankedTokenCount) tokens of more than "
                    + "\(Limits.mergedTokenByteCount) bytes", "\(longCount)")
        }
    }

    private static func isSpace(_ byte: UInt8) -> Bool { byte == 32 || byte == 9 || byte == 13 }

    /// Parses one line of a tiktoken vocabulary. Returns nil if it is malformed.
    private static func entry(_ line: some Collection<UInt8>) -> (token: [UInt8], rank: Int)? {
        let fields = line.split(maxSplits: 2, whereSeparator: isSpace)
            .map { String(decoding: $0, as: UTF8.self) }
        guard fields.count == 2, let token = Base64.bytes(ofCanonical: fields[0]), !token.isEmpty,
            let rank = Int(fields[1])
        else { return nil }
        return (token, rank)
    }

    private func wrong(_ line: Int?, _ expected: String, _ found: String) -> CheckpointError {
        .damaged(file: name, line: line, expected: expected, found: found)
    }
}

extension TokenizerModel {
    /// Builds a byte-level BPE tokenizer from a tiktoken vocabulary. Special tokens follow the
    /// regular ones, and are all control tokens, because tiktoken has no other kind.
    init(tiktoken region: Region, named name: String, _ checkpoint: Checkpoint)
        throws(CheckpointError)
    {
        let file = try TiktokenFile(region.bytes, name: name)
        let family = try TiktokenFamily(of: checkpoint, file: name, tokenCount: file.tokens.count)
        let specials = try family.specials(after: file, checkpoint)
        self.init(
            kind: .bytePairs, tokens: file.tokens + specials.map { Array($0.utf8) },
            types: file.tokens.map { _ in .normal } + specials.map { _ in .control })
        merges = Merge.all(ofRanked: file.tokens, firstID: 0, byteLimit: Limits.tokenByteCount)
        normalizations = family.normalizations
        splittings = [.isolating(family.pattern)]
        ignoresMerges = true
        let metadata = checkpoint.metadata
        prefixIDs = family.prefix.compactMap(specialID)
        let begin = try metadata.integers("tokenizer.ggml.bos_token_id")?.first.map { Int($0) }
        bosID = begin.flatMap { tokens.indices.contains($0) ? $0 : nil } ?? prefixIDs.first
        eosIDs = try metadata.integers("tokenizer.ggml.eos_token_id")?.map { Int($0) } ?? []
        try keepEnds(metadata)
        chatTemplate = try metadata.string("tokenizer.chat_template")
    }
}

extension TokenizerModel.Merge {
    /// Derives BPE merges for a vocabulary that only ranks its tokens, as tiktoken's and Mistral's
    /// do: every way to split a token into two others, in token order.
    ///
    /// - Parameter byteLimit: the length of the longest token to split. The work is quadratic in a
    ///   token's length.
    static func all(ofRanked tokens: [[UInt8]], firstID: Int, byteLimit: Int) -> [Self] {
        var ids = [ArraySlice<UInt8>: Int](minimumCapacity: tokens.count)
        for (rank, token) in tokens.enumerated() { ids[token[...]] = firstID + rank }
        var merges: [Self] = []
        for (rank, token) in tokens.enumerated() where token.count <= byteLimit {
            for middle in token.indices.dropFirst() {
                guard let left = ids[token[..<middle]], let right = ids[token[middle...]] else {
                    continue
                }
                merges.append(Self(left: left, right: right, result: firstID + rank))
            }
        }
        return merges
    }
}
