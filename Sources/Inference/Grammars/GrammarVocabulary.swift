import Primitives

/// What each token of a model adds to a text. Made once for a model.
public final class GrammarVocabulary: Sendable {
    /// Ids are below this.
    public let tokenCount: Int
    /// The tokens that end an answer.
    public let endIDs: [Int]
    private let text: [UInt8]
    /// Where each token begins in `text`; one more for the end.
    private let starts: [Int]

    /// Plain tokens, which are whole characters that stand for themselves in a JSON string: for
    /// each number of characters those of no more. A string needs no other look at them.
    let plain: [TokenSet]
    /// The same tokens, in groups that many states take as a whole.
    let words: TokenGroup
    let spacedWords: TokenGroup
    let wide: TokenGroup
    let marks: TokenGroup
    /// All other tokens that add to a text.
    let others: TokenGroup
    let longestTokenByteCount: Int
    /// Tokens of the same bytes as one in a group.
    let twins: [(first: Int, twin: Int)]

    /// - Parameters:
    ///   - tokens: the bytes of each id; empty for control tokens, which no grammar allows.
    ///   - endIDs: those that end an answer.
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

    /// What an id adds to the text.
    public func bytes(of id: Int) -> ArraySlice<UInt8> {
        id >= 0 && id < tokenCount ? text[starts[id]..<starts[id + 1]] : []
    }
}

/// The number of characters where all of them stand for themselves in a JSON string.
private func plainLength(_ token: [UInt8]) -> Int? {
    let isPlain = token.allSatisfy { $0 >= 0x20 && $0 != 0x22 && $0 != 0x5C }
    guard isPlain, let text = String(validating: token, as: UTF8.self) else { return nil }
    let count = text.unicodeScalars.count
    return count <= Limits.plainTokenLength ? count : nil
}

private enum TokenKind: Hashable {
    /// Of letters and digits in ASCII, without a space before them or with one.
    case word, spacedWord
    /// Of characters beyond ASCII.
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

/// Letters and digits.
let wordBytes = Array(0x30...0x39) + Array(0x41...0x5A) + Array(0x61...0x7A) as [UInt8]

/// Tokens of one kind: as a set, and by the bytes that they begin with.
struct TokenGroup: Sendable {
    /// A byte of a token. Those that may follow it come right behind.
    struct Node: Sendable {
        /// The first node that doesn't begin with this one.
        var end: Int32 = 0
        /// The token that ends here, or -1.
        var id: Int32 = -1
        /// Bytes before this one.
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

/// Ids of a vocabulary.
public struct TokenSet: Hashable, Sendable {
    /// Bit `id % 64` of word `id / 64`.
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

    /// In ascending order.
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
    /// The lowest id.
    public var first: Int? {
        words.firstIndex { $0 != 0 }.map { 64 * $0 + words[$0].trailingZeroBitCount }
    }
    public var count: Int { words.reduce(0) { $0 + $1.nonzeroBitCount } }
}
