import JSON
import Primitives

/// The text of a file of training data, and what kind of file it is.
struct FileText {
    /// UTF-8 with line feeds and no byte order mark. Invalid characters stay invalid, so that they
    /// are reported with their lines.
    let bytes: [UInt8]
    private let name: String

    /// Decodes UTF-8 or UTF-16. Throws if the file is empty, too large or not text.
    init(_ file: [UInt8], name: String) throws(DatasetError) {
        guard file.count <= Limits.datasetByteCount else {
            throw DatasetError(
                "\(name) is larger than \(Limits.datasetByteCount >> 20) MiB. Use a part of it.")
        }
        if let kind = Self.binaryKinds.first(where: { file.starts(with: $0.magic) }) {
            throw DatasetError("\(name) is \(kind.name). \(kind.remedy)")
        }
        self.name = name
        // The first two characters decide, because an example's own text may follow right away.
        let (encoding, markByteCount) = TextEncoding.detect(in: file, sampleByteCount: 4)
        bytes = Self.withLineFeeds(encoding.convertToUTF8(file[markByteCount...]))
        guard !bytes.allSatisfy(isSpace) else {
            throw DatasetError("\(name) is empty. Add examples to it.")
        }
        let start = bytes.prefix(4_096)
        guard 100 * start.count(where: { $0 < 0x09 }) <= start.count else {
            throw DatasetError("\(name) does not look like text. Save it as JSON Lines in UTF-8.")
        }
    }

    // MARK: encodings

    private static let export = "Export its rows as JSON Lines."
    private static let binaryKinds: [(magic: [UInt8], name: String, remedy: String)] = [
        (Array("PAR1\u{15}".utf8), "a Parquet file", export),
        (Array("ARROW1".utf8), "an Arrow file", export),
        ([0xFF, 0xFF, 0xFF, 0xFF], "an Arrow file", export),
        ([0x1F, 0x8B], "compressed with gzip", "Decompress it with gunzip."),
        ([0x28, 0xB5, 0x2F, 0xFD], "compressed with Zstandard", "Decompress it with unzstd."),
        ([0xFD, 0x37, 0x7A, 0x58, 0x5A], "compressed with xz", "Decompress it with unxz."),
        (
            [0x50, 0x4B, 0x03, 0x04], "a ZIP archive or an office document",
            "Unpack it, or save it as JSON Lines or plain text."
        ),
        (Array("%PDF-".utf8), "a PDF file", "Extract its text, for example with pdftotext."),
        ([0x89, 0x50, 0x4E, 0x47], "an image", "Only text can be trained on."),
        ([0xFF, 0xD8, 0xFF], "an image", "Only text can be trained on."),
        (
            Array("version https://git-lfs.".utf8), "a Git LFS pointer",
            "Download the data with git lfs pull."
        ),
    ]

    /// Replaces CRLF and CR with LF. No JSON string changes, because those escape their line ends.
    private static func withLineFeeds(_ text: [UInt8]) -> [UInt8] {
        guard text.contains(0x0D) else { return text }
        var result: [UInt8] = []
        result.reserveCapacity(text.count)
        var followsReturn = false
        for byte in text {
            if byte != lineFeed || !followsReturn { result.append(byte == 0x0D ? lineFeed : byte) }
            followsReturn = byte == 0x0D
        }
        return result
    }

    // MARK: kinds of text

    /// Whether the file consists of JSON records rather than prose. Throws if it is a table.
    func hasRecords() throws(DatasetError) -> Bool {
        let start = bytes.drop(while: isSpace).prefix(1 << 16)
        let lines = start.split(separator: lineFeed, maxSplits: 5).prefix(5)
        let opening = start.lazy.filter { !isSpace($0) }
        if [#"{""#, "{'", #"[{""#, "[{'", "[[{"].contains(where: { opening.starts(with: $0.utf8) })
        {
            return true
        }
        // A comment or a damaged line may precede the first record.
        let hasRecord = lines.contains { line in
            (try? JSONValue(parsing: Array(line))).flatMap { RecordReader($0).format } != nil
        }
        if hasRecord || hasExtension("json", "jsonl", "ndjson") { return true }
        guard !hasExtension("csv", "tsv"), !lines.prefix(1).contains(where: Self.isHeader) else {
            throw DatasetError(
                "\(name) looks like a CSV table, which is not supported. \(Self.export) To train "
                    + "on it as prose, use --format plain.")
        }
        return false
    }

    private func hasExtension(_ extensions: String...) -> Bool {
        extensions.contains { name.lowercased().hasSuffix("." + $0) }
    }

    /// Whether a line consists of column names, of which two are fields of an example.
    private static func isHeader(_ line: ArraySlice<UInt8>) -> Bool {
        let cells = line.split { ",;\t".utf8.contains($0) }.map { cell in
            String(decoding: cell.filter { !isSpace($0) && $0 != 0x22 }, as: UTF8.self).lowercased()
        }
        let known = RecordReader.promptNames + RecordReader.responseNames + ["instruction"]
        return cells.count(where: known.contains) >= 2
    }
}
