import Glibc
import Platform
import Primitives
public import Tables

extension TableReader {
    /// Opens a table or plain text, which may be compressed or Parquet. `-` is standard input.
    public init(path: String, hints: Hints) throws(TableError) {
        try self.init(InputFile(path), hints: hints)
    }

    init(_ file: InputFile, hints: Hints) throws(TableError) {
        let path = file.path
        file.rewind()
        var (start, hints) = ([UInt8](), hints)
        while start.count < 4, case let part = try file.read(), !part.isEmpty { start += part }
        // These formats have a header even without rows.
        guard !start.isEmpty || ![".parquet", ".gz", ".zst"].contains(where: path.hasSuffix) else {
            throw TableError("\(path) has 0 bytes, so it is cut off. Copy it again, or remove it.")
        }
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

extension TableFormat {
    /// Whether a file's name shows it to be a table.
    public static func isTable(_ path: String) -> Bool {
        TableFormat(fileName: path) != nil || path.hasSuffix(".parquet")
    }
}

extension JoinedTable {
    /// Opens files as one table.
    public init(files: [String], omissions: Omissions, hints: TableReader.Hints) throws(TableError)
    {
        try self.init(files: files, omissions: omissions) { path throws(TableError) in
            try TableReader(path: path, hints: hints)
        }
    }
}

/// A file or a pipe that is read from start to end.
final class InputFile {
    let path: String
    let name: String
    /// Open, but not read, if the input is the standard input.
    private let file: File
    private let descriptor: CInt
    /// The contents of a pipe that is read more than once, and what is left of them to read.
    private var kept: (all: [UInt8], rest: ArraySlice<UInt8>)?

    init(_ path: String) throws(TableError) {
        self.path = path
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

    /// Reads a pipe into memory, so that it can be rewound.
    func keep() throws(TableError) {
        var all: [UInt8] = []
        while case let part = try read(), !part.isEmpty {
            guard all.count + part.count <= Limits.pipedTableByteCount else {
                throw TableError(
                    "\(name) has over \(Limits.pipedTableByteCount >> 20) MiB. Save it to a file.")
            }
            all += part
        }
        kept = (all, all[...])
    }

    fileprivate func rewind() { kept = kept.map { ($0.all, $0.all[...]) } }

    func read() throws(TableError) -> [UInt8] {
        if let rest = kept?.rest {
            kept?.rest = rest.dropFirst(1 << 18)
            return Array(rest.prefix(1 << 18))
        }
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
