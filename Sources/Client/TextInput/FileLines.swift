import Glibc
import Platform
import Primitives

/// A non-blank line of a text file.
public struct FileLine: Hashable, Sendable {
    /// A line's number in its text file, starting at 1.
    public var number: Int
    /// The bytes of a text file's line, without leading and trailing whitespace.
    public var bytes: [UInt8]
}

/// Reads the non-blank lines of a file lazily, because the file may not fit in memory.
public struct FileLines: ~Copyable {
    private let file: File
    private var reader = TextReader()
    private var offset = 0
    private var rest: [UInt8] = []
    private var start = 0
    private var number = 0
    private var isAtEnd = false
    /// Whether the last line read from a text file had no trailing newline.
    public private(set) var isCutOff = false

    /// The number of bytes of a text file consumed so far. Only meaningful for a UTF-8 file.
    public var byteCount: Int { offset - (rest.count - start) }
    public var isUTF16: Bool { reader.isUTF16 }

    public init(path: String) throws {
        let file: File
        do throws(SystemError) { file = try File(path, O_RDONLY) } catch {
            throw DataError("Cannot read \(path): \(error.reason).")
        }
        guard file.isRegular else {
            throw DataError(
                "\(path) is not a regular file. The input is read twice, so save it to a file "
                    + "first.")
        }
        self.file = file
    }

    public mutating func next() throws -> FileLine? {
        while true {
            let end = rest[start...].firstIndex(of: UInt8(ascii: "\n"))
            if end == nil, !isAtEnd {
                try fill()
                continue
            }
            guard end != nil || start < rest.count else { return nil }
            number += 1
            isCutOff = end == nil
            let line = ByteLines.trimmed(rest[start..<(end ?? rest.count)])
            start = end.map { $0 + 1 } ?? rest.count
            if !line.isEmpty { return FileLine(number: number, bytes: Array(line)) }
        }
    }

    private mutating func fill() throws {
        rest.removeSubrange(..<start)
        start = 0
        guard rest.count <= Limits.fileLineByteCount else {
            throw DataError("Line \(number + 1) of \(file.path) exceeds 64 MiB.")
        }
        let bytes = try file.read(at: offset, count: max(262_144, rest.count))
        offset += bytes.count
        isAtEnd = bytes.isEmpty
        rest += isAtEnd ? reader.finish() : reader.read(bytes)
    }
}
