package import Primitives

/// A value in BitTorrent's encoding (BEP 3).
package enum Bencode: Sendable {
    case integer(Int)
    case bytes([UInt8])
    case list([Bencode])
    /// A writer must list the keys in sorted order. Some don't, so the reader takes any.
    case dictionary([(key: String, value: Bencode)])

    static func text(_ text: String) -> Bencode { .bytes(Array(text.utf8)) }

    package var bytes: [UInt8]? { if case .bytes(let bytes) = self { bytes } else { nil } }
    var list: [Bencode]? { if case .list(let list) = self { list } else { nil } }

    package subscript(key: String) -> Bencode? {
        guard case .dictionary(let pairs) = self else { return nil }
        return pairs.first { $0.key == key }?.value
    }

    package var encoded: [UInt8] {
        switch self {
        case .integer(let number): Array("i\(number)e".utf8)
        case .bytes(let bytes): Array("\(bytes.count):".utf8) + bytes
        case .list(let items): Self.enclose(items, after: "l")
        case .dictionary(let pairs): Self.enclose(pairs.flatMap { [.text($0), $1] }, after: "d")
        }
    }

    private static func enclose(_ items: [Bencode], after mark: Unicode.Scalar) -> [UInt8] {
        [UInt8(ascii: mark)] + items.flatMap(\.encoded) + [UInt8(ascii: "e")]
    }

    /// Removes one value from the start of `rest`.
    package init(from rest: inout ArraySlice<UInt8>, depth: Int = 0) throws(WireError) {
        guard depth < Limits.bencodeDepth else { throw .overLimit }
        if rest.skip("i") {
            self = .integer(try rest.readNumber(until: "e"))
        } else if rest.skip("l") {
            var items: [Bencode] = []
            while !rest.skip("e") { items.append(try Bencode(from: &rest, depth: depth + 1)) }
            self = .list(items)
        } else if rest.skip("d") {
            var pairs: [(key: String, value: Bencode)] = []
            while !rest.skip("e") {
                let key = String(decoding: try rest.readString(), as: UTF8.self)
                pairs.append((key, try Bencode(from: &rest, depth: depth + 1)))
            }
            self = .dictionary(pairs)
        } else {
            self = .bytes(try rest.readString())
        }
    }
}

extension ArraySlice<UInt8> {
    fileprivate mutating func skip(_ mark: Unicode.Scalar) -> Bool {
        first == UInt8(ascii: mark) && popFirst() != nil
    }

    fileprivate mutating func readNumber(until mark: Unicode.Scalar) throws(WireError) -> Int {
        guard let end = firstIndex(of: UInt8(ascii: mark)),
            let number = Int(String(decoding: self[..<end], as: UTF8.self))
        else { throw .invalid }
        self = self[(end + 1)...]
        return number
    }

    fileprivate mutating func readString() throws(WireError) -> [UInt8] {
        let length = try readNumber(until: ":")
        guard (0...count).contains(length) else { throw .invalid }
        defer { removeFirst(length) }
        return Array(prefix(length))
    }
}
