import Primitives

/// The part of a file that a scanner is reading, as UTF-8 with line feeds and without a byte order
/// mark. Invalid characters stay invalid, so that they are reported with their rows.
struct TextWindow {
    private static let sampleByteCount = 1 << 16
    private static let export = "Export its rows as JSON Lines, CSV or Parquet."
    private static let binaryKinds: [(magic: [UInt8], name: String, remedy: String)] = [
        (Array("PAR1\u{15}".utf8), "a Parquet file", "Give it by name, and not compressed."),
        (Array("ARROW1".utf8), "an Arrow file", export),
        ([0xFF, 0xFF, 0xFF, 0xFF], "an Arrow file", export),
        (Array("SQLite format 3".utf8), "an SQLite database", export),
        ([0xD0, 0xCF, 0x11, 0xE0], "an office document", "Save it as CSV or plain text."),
        ([0x1F, 0x8B], "compressed with gzip", "Decompress it with gunzip."),
        ([0x28, 0xB5, 0x2F, 0xFD], "compressed with Zstandard", "Decompress it with unzstd."),
        ([0xFD, 0x37, 0x7A, 0x58, 0x5A], "compressed with xz", "Decompress it with unxz."),
        (Array("BZh91AY".utf8), "compressed with bzip2", "Decompress it with bunzip2."),
        (
            [0x50, 0x4B, 0x03, 0x04], "a ZIP archive or an office document",
            "Unpack it, or save it as CSV or plain text."
        ),
        (Array("%PDF-".utf8), "a PDF file", "Extract its text, for example with pdftotext."),
        ([0x89, 0x50, 0x4E, 0x47], "an image", "Give a file of text."),
        ([0xFF, 0xD8, 0xFF], "an image", "Give a file of text."),
        (
            Array("version https://git-lfs.".utf8), "a Git LFS pointer",
            "Download the data with git lfs pull."
        ),
    ]

    private(set) var bytes: [UInt8] = []
    /// Whether the window reaches the end of the file.
    private(set) var isComplete = false
    private let source: TableReader.Source
    private var decoder = TextReader()
    private var followsReturn = false

    /// Reads the start of a file. Throws if it is not text.
    init(_ source: @escaping TableReader.Source, name: String) throws(TableError) {
        self.source = source
        var start: [UInt8] = []
        while start.count < Self.sampleByteCount, !isComplete {
            let part = try source()
            start += part
            isComplete = part.isEmpty
        }
        if let kind = Self.binaryKinds.first(where: { start.starts(with: $0.magic) }) {
            throw TableError("\(name) is \(kind.name). \(kind.remedy)")
        }
        if start.dropFirst(257).starts(with: "ustar".utf8), start[99] == 0 {
            throw TableError("\(name) is a tar archive. Unpack it.")
        }
        // Two characters of JSON decide, because a row's own text may follow right away.
        let (encoding, markByteCount) = TextEncoding.detect(in: start, sampleByteCount: 4)
        append(decoder.read(markByteCount > 0 || encoding == .utf8 ? start : encoding.mark + start))
        if isComplete { append(decoder.finish()) }
        bytes.removeFirst(droppingMarks(bytes[...]).startIndex)
        let sample = bytes.prefix(4_096)
        guard 100 * sample.count(where: { $0 < 0x09 }) <= sample.count else {
            throw TableError("\(name) does not look like text. Save it in UTF-8.")
        }
    }

    /// Drops the first bytes, and reads at least as much again as is left.
    mutating func advance(by count: Int) throws(TableError) {
        bytes.removeFirst(count)
        let goal = 2 * bytes.count + 1
        while bytes.count < goal, !isComplete {
            let part = try source()
            isComplete = part.isEmpty
            append(isComplete ? decoder.finish() : decoder.read(part))
        }
    }

    /// Replaces CRLF and CR with LF. No JSON string changes, because those escape their line ends.
    private mutating func append(_ text: [UInt8]) {
        guard followsReturn || text.contains(0x0D) else { return bytes += text }
        for byte in text {
            if byte != lineFeed || !followsReturn { bytes.append(byte == 0x0D ? lineFeed : byte) }
            followsReturn = byte == 0x0D
        }
    }
}

/// Finds one row after another in a window of text. A scanner is a small value, so that a row can
/// be tried again in a larger window.
protocol RowScanner {
    /// Where the next row starts in the window.
    var index: Int { get set }
    /// Whether the last call has looked at the end of the window, so that more text could change
    /// its result.
    var isShort: Bool { get set }
    /// The rows that it has passed over.
    var omissions: Omissions { get }

    mutating func next(in text: [UInt8]) -> TableRow?
}
