import JSON
import Primitives

/// The saved progress of a streaming download, from which a later run resumes.
struct StreamRecord: Hashable {
    /// The names, sizes and hashes of a model's files. Progress applies only to the same files.
    let identity: String
    /// The downloaded bytes that are on disk.
    var present = RangeSet<Int>()
    /// How far each streamed file has been hashed.
    var hashes: [ResumableHash]
    /// The root hash of each piece that has been converted from the download, by piece index.
    var receipts: [Int: String] = [:]

    init(identity: String, fileCount: Int) {
        self.identity = identity
        hashes = Array(repeating: ResumableHash(), count: fileCount)
    }

    /// Parses the saved progress of a streaming download. Nil if it is damaged or for other files.
    init?(text: String, identity: String, files: [Range<Int>]) {
        guard let json = try? JSONValue(parsing: Array(text.utf8)),
            json["files"]?.string == identity
        else { return nil }
        func numbers(_ key: String) -> [Int] { json[key]?.array?.compactMap(\.integer) ?? [] }
        let (bounds, counts, pieces) = (numbers("present"), numbers("hashed"), numbers("pieces"))
        let words = numbers("words").compactMap { UInt32(exactly: $0) }
        let roots = json["roots"]?.array?.compactMap(\.string) ?? []
        guard counts.count == files.count, words.count == 8 * files.count, bounds.count % 2 == 0,
            bounds == bounds.sorted(), pieces.count == roots.count
        else { return nil }
        self.init(identity: identity, fileCount: files.count)
        for (index, count) in counts.enumerated() {
            let size = files[index].count
            guard count == size || (0..<size).contains(count) && count % 64 == 0 else { return nil }
            hashes[index] = ResumableHash(words: Array(words[(8 * index)...].prefix(8)))
            hashes[index].byteCount = count
        }
        let ranges = stride(from: 0, to: bounds.count, by: 2).map { bounds[$0]..<bounds[$0 + 1] }
        present = RangeSet(ranges).intersection(RangeSet(files))
        for (piece, root) in zip(pieces, roots) { receipts[piece] = root }
    }

    var text: String {
        let receipts = receipts.sorted { $0.key < $1.key }
        var line = JSONLine()
        line.add("files", identity)
        line.add("present", present.ranges.flatMap { [$0.lowerBound, $0.upperBound] })
        line.add("hashed", hashes.map(\.byteCount))
        line.add("words", hashes.flatMap(\.words).map { Int($0) })
        line.add("pieces", receipts.map(\.key))
        line.add("roots", receipts.map(\.value))
        return line.text + "\n"
    }
}
