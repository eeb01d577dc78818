import Primitives

/// A model's vocabulary, indexed for constrained decoding. It is built once per model.
public final class GrammarVocabulary: Sendable {
    /// The number of tokens in the model's vocabulary.
    public let tokenCount: Int
    /// The IDs of the model's end-of-sequence (EOS) tokens.
    public let endIDs: [Int]
    private let text: [UInt8]
    /// The offset of each token in the vocabulary's concatenated token bytes, plus a final end
    /// offset.
    private let starts: [Int]

    /// For each length, the "plain" tokens with at most that many characters. A plain token
    /// consists of whole characters that need no escaping, so a grammar accepts it inside a JSON
    /// string without further checks.
    let plain: [TokenSet]
    /// The tokens that need no escaping in a JSON string, in four groups: alphanumeric words, words
    /// with a leading space, non-ASCII text and the rest. Many grammar states accept a group as a
    /// whole.
    let words: TokenGroup
    let spacedWords: TokenGroup
    let wide: TokenGroup
    let marks: TokenGroup
    /// The non-empty tokens that need checking even inside a JSON string, such as those with
    /// quotes, control characters or partial UTF-8 characters.
    let others: TokenGroup
    let longestTokenByteCount: Int
    /// Pairs of token IDs that have the same bytes. Only `first` is checked against a grammar, and
    /// `twin` is allowed whenever it is.
    let twins: [(first: Int, twin: Int)]

    /// Indexes a model's vocabulary for constrained decoding.
    ///
    /// - Parameters:
    ///   - tokens: the bytes of each token. Control tokens are empty, and no grammar allows them.
    ///   - endIDs: the EOS tokens.
    public init(tokens: [[UInt8]], endIDs: [Int]) {
        tokenCount = tokens.count
        self.endIDs = endIDs.filter(tokens.indices.contains)
        text = Array(tokens.joined())
        var starts = [0]
        for token in tokens { starts.append(starts[starts.count - 1] + token.count) }
        self.starts = starts

        var byLength: [[Int]] = Array(repeating: [], count: Limits.plainTokenLength + 1)
        var groups: [TokenKind: [Int]] = [:]
        for (id, token) in tokens.enumerated() where !token.isEmpty && !endIDs.contains(id) {
            let length = plainLength(token)
            if let length { byLength[length].append(id) }
            groups[length == nil ? .other : TokenKind(plain: token), default: []].append(id)
        }
        var set = TokenSet(tokenCount: tokens.count)
        plain = byLength.map { ids in
            for id in ids { set.insert(id) }
            return set
        }
        var twins: [(first: Int, twin: Int)] = []
        func group(_ kind: TokenKind) -> TokenGroup {
            TokenGroup(groups[kind] ?? [], tokens, twins: &twins)
        }
        words = group(.word)
        spacedWords = group(.spacedWord)
        wide = group(.wide)
        marks = group(.marks)
        others = group(.other)
        self.twins = twins
        longestTokenByteCount = tokens.lazy.map(\.count).max() ?? 0
    }

    /// The bytes that a token adds to the text.
    public func bytes(of id: Int) -> ArraySlice<UInt8> {
        id >= 0 && id < tokenCount ? text[starts[id]..<starts[id + 1]] : []
    }
}

/// A token's length in characters if it can appear unescaped in a JSON string. Nil if it needs
/// escaping, has a partial character or exceeds a length limit.
private func plainLength(_ token: [UInt8]) -> Int? {
    let isPlain = token.allSatisfy { $0 >= 0x20 && $0 != 0x22 && $0 != 0x5C }
    guard isPlain, let text = String(validating: token, as: UTF8.self) else { return nil }
    let count = text.unicodeScalars.count
    return count <= Limits.plainTokenLength ? count : nil
}

/// A classification of tokens by their characters, which lets constrained decoding allow a whole
/// group of tokens at once.
private enum TokenKind: Hashable {
    /// Tokens that consist of ASCII letters and digits, without or with a leading space.
    case word, spacedWord
    /// Tokens that consist only of non-ASCII characters.
    case wide
    case marks
    case other

    init(plain token: [UInt8]) {
        if token.allSatisfy({ $0 >= 0x80 }) {
            self = .wide
        } else if token.allSatisfy(wordBytes.contains) {
            self = .word
        } else if token.count > 1, token[0] == 0x20,
            token.dropFirst().allSatisfy(wordBytes.contains)
        {
            self = .spacedWord
        } else {
            self = .marks
        }
    }
}

/// The byte values of the ASCII letters and digits.
let wordBytes = Array(0x30...0x39) + Array(0x41...0x5A) + Array(0x61...0x7A) as [UInt8]

/// A group of similar tokens in a vocabulary, stored as a set so that a grammar can allow them all
/// at once, and as a trie so that it can check each.
struct TokenGroup: Sendable {
    /// A node for one byte in a trie of tokens. Nodes are stored in preorder, so its descendants
    /// follow it directly.
    struct Node: Sendable {
        /// The index of the first trie node after this node's subtree, where a walk resumes if the
        /// grammar rejects this byte.
        var end: Int32 = 0
        /// The ID of the token whose last byte is this trie node, or -1 if there is none.
        var id: Int32 = -1
        /// A token trie node's depth: the number of bytes that precede its byte in a token.
        var depth: UInt16
        var byte: UInt8
    }

    private(set) var set: TokenSet
    private(set) var nodes: [Node] = []
    private(set) var depth = 0

    fileprivate init(
        _ tokenIDs: [Int], _ tokens: [[UInt8]], twins: inout [(first: Int, twin: Int)]
    ) {
        set = TokenSet(tokenCount: tokens.count)
        var path: [Int] = []
        var last: [UInt8] = []
        let sorted = tokenIDs.sorted { left, right in
            tokens[left] == tokens[right]
                ? left < right : tokens[left].lexicographicallyPrecedes(tokens[right])
        }
        for id in sorted where tokens[id].count <= Int(UInt16.max) {
            let token = tokens[id]
            set.insert(id)
            if token == last {
                twins.append((Int(nodes[path[path.count - 1]].id), id))
                continue
            }
            let common = zip(token, last).prefix { $0 == $1 }.count
            close(&path, to: common)
            for index in common..<token.count {
                path.append(nodes.count)
                nodes.append(Node(depth: UInt16(index), byte: token[index]))
            }
            nodes[path[path.count - 1]].id = Int32(id)
            depth = max(depth, token.count)
            last = token
        }
        close(&path, to: 0)
    }

    private mutating func close(_ path: inout [Int], to depth: Int) {
        while path.count > depth { nodes[path.removeLast()].end = Int32(nodes.count) }
    }
}

/// A set of token IDs, stored as a bitmap.
public struct TokenSet: Hashable, Sendable {
    /// The bitmap of a token set: token `id` is bit `id % 64` of word `id / 64`.
    public private(set) var words: [UInt64]

    public init(tokenCount: Int) { words = Array(repeating: 0, count: (tokenCount + 63) / 64) }

    public func contains(_ id: Int) -> Bool {
        id >= 0 && id / 64 < words.count && words[id / 64] >> UInt64(id % 64) & 1 == 1
    }

    public mutating func insert(_ id: Int) { words[id / 64] |= 1 << UInt64(id % 64) }

    mutating func formUnion(_ other: TokenSet) {
        for index in words.indices { words[index] |= other.words[index] }
    }

    func subtracting(_ other: TokenSet) -> TokenSet {
        var rest = self
        for index in words.indices { rest.words[index] &= ~other.words[index] }
        return rest
    }

    /// The token IDs in the set, in ascending order.
    var ids: [Int32] {
        var ids: [Int32] = []
        for (index, word) in words.enumerated() {
            var rest = word
            while rest != 0 {
                ids.append(Int32(64 * index + rest.trailingZeroBitCount))
                rest &= rest - 1
            }
        }
        return ids
    }

    public var isEmpty: Bool { words.allSatisfy { $0 == 0 } }
    /// The lowest token ID in the set, or nil if the set is empty.
    public var first: Int? {
        words.firstIndex { $0 != 0 }.map { 64 * $0 + words[$0].trailingZeroBitCount }
    }
    public var count: Int { words.reduce(0) { $0 + $1.nonzeroBitCount } }
}
