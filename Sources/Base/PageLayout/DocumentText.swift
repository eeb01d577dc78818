import Primitives

/// Builds a document's text from the output of `pdftotext -raw -bbox` as it arrives, and keeps only
/// one page's words. That output is XHTML, with elements such as
/// `<word xMin="1.0" yMin="2.0" xMax="3.0" yMax="4.0">Text</word>` inside each `<page>`.
public struct DocumentText {
    /// The finished pages in UTF-8, each followed by a form feed.
    public private(set) var text: [UInt8] = []
    private var words: [Word] = []
    private var wordByteCount = 0
    /// The bytes since the last `>`, which are some text and the beginning of a tag.
    private var pending: [UInt8] = []
    /// The box of the word that has begun.
    private var box: Box?
    /// The columns of a table that the next page may continue.
    private var gutters: [Gutter] = []

    public init() {}

    /// The size of the text, with what is not laid out yet. The caller has to limit it.
    public var byteCount: Int { text.count + wordByteCount + pending.count }

    public mutating func append(_ bytes: ArraySlice<UInt8>) {
        var rest = bytes
        while let end = rest.firstIndex(of: UInt8(ascii: ">")) {
            pending += rest[..<end]
            rest = rest[(end + 1)...]
            if let start = pending.lastIndex(of: UInt8(ascii: "<")) {
                take(tag: pending[(start + 1)...], after: pending[..<start])
            }
            pending.removeAll(keepingCapacity: true)
        }
        pending += rest
    }

    private mutating func take(tag: ArraySlice<UInt8>, after content: ArraySlice<UInt8>) {
        if tag.starts(with: "word ".utf8) {
            box = Self.box(in: tag)
        } else if tag.elementsEqual("/word".utf8), let box, !content.isEmpty {
            words.append(Word(Self.decoded(content), box))
            wordByteCount += content.count
            if words.count == Limits.layoutWordCount { layOut() }
        } else if tag.elementsEqual("/page".utf8) {
            layOut()
            text.append(0x0C)
        }
    }

    private mutating func layOut() {
        text += PageWriter.text(of: words, gutters: &gutters).utf8
        (words, wordByteCount) = ([], 0)
    }

    /// A coordinate that is missing or absurd counts as 0, so that its word is kept.
    private static func box(in tag: ArraySlice<UInt8>) -> Box {
        let parts = tag.split(separator: UInt8(ascii: "\""), maxSplits: 8)
        func number(_ index: Int) -> Double {
            let value =
                index < parts.count ? Double(String(decoding: parts[index], as: UTF8.self)) : nil
            return value.flatMap { abs($0) < 1e6 ? $0 : nil } ?? 0
        }
        let (left, top, right, bottom) = (number(1), number(3), number(5), number(7))
        return Box(
            left: min(left, right), top: min(top, bottom), right: max(left, right),
            bottom: max(top, bottom))
    }

    private static let entities: [(name: [UInt8], value: Unicode.Scalar)] = [
        ("&amp;", "&"), ("&lt;", "<"), ("&gt;", ">"), ("&quot;", "\""), ("&apos;", "'"),
    ].map { (name: String, value: Unicode.Scalar) in (Array(name.utf8), value) }

    private static func decoded(_ content: ArraySlice<UInt8>) -> String {
        var (bytes, rest) = ([UInt8](), content)
        while let byte = rest.first {
            if byte == UInt8(ascii: "&"),
                let entity = entities.first(where: { rest.starts(with: $0.name) })
            {
                bytes.append(UInt8(ascii: entity.value))
                rest.removeFirst(entity.name.count)
            } else if (0x1B...0x1F).contains(byte), content.count > 1 {
                // TeX's bitmap fonts have no map to Unicode, and these codes for their ligatures.
                bytes += ["ff", "fi", "fl", "ffi", "ffl"][Int(byte) - 0x1B].utf8
                rest.removeFirst()
            } else {
                // A word must not end its line or its page.
                bytes.append((0x09...0x0D).contains(byte) ? UInt8(ascii: " ") : byte)
                rest.removeFirst()
            }
        }
        return String(decoding: bytes, as: UTF8.self)
    }
}
