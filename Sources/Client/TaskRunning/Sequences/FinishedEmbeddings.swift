import Glibc
import JSON
import Platform
import TextInput
import Workloads

/// The complete output of an earlier run, whose vectors serve again after the input has changed.
///
/// A hidden file beside it has the `SequenceJournal`'s seal of each row, and then the size of the
/// JSON lines, by which an edited output is noticed.
struct FinishedEmbeddings {
    private let output: String
    private let count: Int

    static func sealsPath(for output: String) -> String {
        let name = Files.name(of: output)
        return output.dropLast(name.count) + ".\(name).keys"
    }

    static func trailer(linesByteCount: Int) -> [UInt8] { Array("\(linesByteCount)\n".utf8) }

    /// Nil unless the output is as a run has left it.
    init?(_ output: String) {
        let (path, step) = (Self.sealsPath(for: output), SequenceJournal.sealByteCount)
        guard Files.byteCount(output) != nil, let size = Files.byteCount(path),
            let end = try? File(path, O_RDONLY).read(at: size - size % step, count: step),
            size > step
        else { return nil }
        // An array's list of rows may be lost, since it is written again from the input.
        if let lines = Files.byteCount(EmbeddingFile.linesPath(for: output)) {
            guard end == Self.trailer(linesByteCount: lines) else { return nil }
        }
        (self.output, count) = (output, size / step)
    }

    func keys() throws -> Set<SequenceJournal.Key> {
        var keys: Set<SequenceJournal.Key> = []
        try forEachSeal { _, seal in keys.insert(SequenceJournal.key(in: seal)) }
        return keys
    }

    /// Adds the vectors that a journal lacks. Throws if one was edited, which an update would undo.
    func copy(to journal: SequenceJournal, dimensionCount: Int) throws {
        let (linesPath, size) = (EmbeddingFile.linesPath(for: output), 4 * dimensionCount)
        let array = try File(output, O_RDONLY)
        var lines: FileLines?
        if linesPath == output { lines = try FileLines(path: output) }
        try forEachSeal { index, seal in
            let (key, line) = (SequenceJournal.key(in: seal), try lines?.next()?.bytes ?? [])
            guard try journal.vector(for: key) == nil else { return }
            let vector: [Float]
            if linesPath == output {
                let numbers = (try? JSONValue(parsing: line))?["embedding"]?.array ?? []
                vector = numbers.map { Float($0.number ?? 0) }
            } else {
                let start = EmbeddingFile.arrayHeaderByteCount + index * size
                let bytes = try array.read(at: start, count: size)
                vector = bytes.count == size ? SequenceTask.numbers(in: bytes[...]) : []
            }
            guard SequenceJournal.seal(of: vector, for: key) == seal else {
                throw OutputError.unusable(
                    "Vector \(index + 1) in \(output) has changed since it was written. Delete the "
                        + "file, or use a different --output.")
            }
            try journal.save(vector, for: key)
        }
    }

    private func forEachSeal(_ body: (Int, [UInt8]) throws -> Void) throws {
        let file = try File(Self.sealsPath(for: output), O_RDONLY)
        let step = SequenceJournal.sealByteCount
        for index in 0..<count { try body(index, file.read(at: index * step, count: step)) }
    }
}
