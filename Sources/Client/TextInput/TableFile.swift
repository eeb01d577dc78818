import Glibc
import Platform
public import Tables

extension TableReader {
    /// Opens a table or plain text, which may be compressed or Parquet. `-` is standard input.
    public init(path: String, hints: Hints) throws(TableError) {
        let file = try InputFile(path)
        var (start, hints) = ([UInt8](), hints)
        while start.count < 4, case let part = try file.read(), !part.isEmpty { start += part }
        let magic = Array(start.prefix(4))
        var source: Source = { () throws(TableError) in
            start.isEmpty ? try file.read() : exchange(&start, with: [])
        }
        if magic == Array("PAR1".utf8), path != "-", Files.byteCount(path) != nil {
            (source, hints.format) = (try ParquetRows(path).read, .json)
        } else if magic.starts(with: [0x1F, 0x8B]) || Decompressor.isZstandard(magic) {
            source = try Decompressor(source, magic: magic, name: file.name).read
        }
        try self.init(file.name, hints: hints, source: source)
    }
}

extension JoinedTable {
    /// Opens files, and the files in directories, as one table.
    public init(paths: [String], hints: TableReader.Hints) throws(TableError) {
        try self.init(files: try InputPaths.files(in: paths)) { path throws(TableError) in
            try TableReader(path: path, hints: hints)
        }
    }
}

/// A file or a pipe that is read from start to end.
private final class InputFile {
    let name: String
    /// Open, but not read, if the input is the standard input.
    private let file: File
    private let descriptor: CInt

    init(_ path: String) throws(TableError) {
        name = path == "-" ? "Standard input" : path
        guard !Files.isDirectory(path) || path == "-" else {
            throw TableError("\(path) is a directory. Give one file.")
        }
        do throws(SystemError) { file = try File(path == "-" ? "/dev/null" : path, O_RDONLY) } catch
        {
            throw TableError(
                error.code == ENOENT
                    ? "No such file: \(path)" : "Cannot read \(path): \(error.reason).")
        }
        descriptor = path == "-" ? STDIN_FILENO : file.number
    }

    func read() throws(TableError) -> [UInt8] {
        var bytes = [UInt8](repeating: 0, count: 1 << 18)
        while true {
            // The count is the array's.
            let count = unsafe Glibc.read(descriptor, &bytes, bytes.count)
            if count >= 0 { return Array(bytes[..<count]) }
            guard errno == EINTR else {
                throw TableError(
                    "Cannot read \(name): \(SystemError(code: errno, call: "read").reason).")
            }
        }
    }
}
