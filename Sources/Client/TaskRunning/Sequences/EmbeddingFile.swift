import Glibc
import JSON
import Platform
import Primitives
import Workloads

/// Writes the output of `bored embed`, which appears only when it is complete: JSON lines, or a
/// NumPy array with JSON lines beside it that say which row is whose.
struct EmbeddingFile: ~Copyable {
    static let arrayHeaderByteCount = 128

    private let path: String
    private let lines: File
    /// It is dropped unless the output is an array.
    private let array: File
    /// What `FinishedEmbeddings` reads.
    private let seals: File
    private var count = 0

    /// The file of JSON lines for an output.
    static func linesPath(for output: String) -> String {
        output.lowercased().hasSuffix(".npy") ? output.dropLast(3) + "rows.jsonl" : output
    }

    /// Throws if the output's name promises another format.
    static func check(name output: String) throws(OutputError) {
        let others = [
            "parquet", "arrow", "csv", "tsv", "npz", "pt", "safetensors", "h5", "gz", "zst",
        ]
        guard others.contains(where: { output.lowercased().hasSuffix("." + $0) }) else { return }
        throw .unusable(
            "Vectors are written as JSON lines or for NumPy. End --output with .jsonl or .npy.")
    }

    init(_ path: String, rowCount: Int, dimensionCount: Int) throws(SystemError) {
        func create(_ suffix: String) throws(SystemError) -> File {
            try File(
                SequenceJournal.path(for: path) + suffix, O_WRONLY | O_CREAT | O_TRUNC, mode: 0o600
            )
        }
        let array = try create(".npy")
        // Version 1.0 of the format, whose data starts at a multiple of 64 bytes.
        let fields =
            "{'descr': '<f4', 'fortran_order': False, 'shape': (\(rowCount), \(dimensionCount)), }"
        let header =
            Array(fields.utf8) + repeatElement(0x20, count: 117 - fields.utf8.count) + [0x0A]
        try array.write([0x93] + Array("NUMPY".utf8) + [1, 0, 118, 0] + header, at: 0)
        let lines = try create(".new")
        let seals = try create(".keys")
        self.path = path
        self.seals = seals
        self.lines = lines
        self.array = array
    }

    deinit {
        for suffix in [".new", ".npy", ".keys"] {
            try? Files.remove(SequenceJournal.path(for: path) + suffix)
        }
    }

    private var sealsEnd: Int { count * SequenceJournal.sealByteCount }
    private var hasArray: Bool { Self.linesPath(for: path) != path }

    /// - Parameter row: The fields that say which row the vector is for.
    mutating func append(_ vector: [Float], key: SequenceJournal.Key, row: JSONLine)
        throws(SystemError)
    {
        var object = row
        if hasArray {
            let start = Self.arrayHeaderByteCount + count * 4 * vector.count
            try array.write(SequenceTask.bytes(of: vector), at: start)
        } else {
            object.add("embedding", vector)
        }
        try lines.append(object.text + "\n")
        try seals.write(SequenceJournal.seal(of: vector, for: key), at: sealsEnd)
        count += 1
    }

    func finish() throws(SystemError) {
        try seals.write(FinishedEmbeddings.trailer(linesByteCount: lines.byteCount), at: sealsEnd)
        try seals.synchronize()
        try lines.synchronize()
        try array.synchronize()
        try Files.rename(lines.path, to: Self.linesPath(for: path))
        if hasArray { try Files.rename(SequenceJournal.path(for: path) + ".npy", to: path) }
        try Files.rename(seals.path, to: FinishedEmbeddings.sealsPath(for: path))
    }
}
