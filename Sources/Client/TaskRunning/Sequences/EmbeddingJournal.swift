import Identity
import Platform
import Primitives
import Workloads

/// The file in which `bored embed --output` keeps finished embeddings until all are done, so that
/// an interrupted run can resume.
///
/// Each input has a slot of fixed size, because results arrive in any order. A slot holds the
/// vector and a checksum that also covers the model and the text. So a slot that is empty, torn, or
/// left from another model or an edited line simply counts as unfinished.
final class EmbeddingJournal {
    private static let header = Array("bored embed progress 1\n".utf8)
    private static let checksumByteCount = 16

    let path: String
    private let lock: FileLock
    private let model: Digest
    private let slotByteCount: Int

    static func path(for output: String) -> String { output + ".progress" }

    /// Opens or creates the progress file for an output file of embeddings. Throws if another run
    /// is using it, or if the file is something else.
    init(for output: String, model: Digest, dimensionCount: Int) throws {
        path = Self.path(for: output)
        self.model = model
        slotByteCount = 4 * dimensionCount + Self.checksumByteCount
        let output = ResumableOutput(path: output, command: "bored embed")
        lock = try output.lock(try output.open(journal: path))
        let start = try lock.file.read(at: 0, count: Self.header.count)
        // A system crash can leave zero bytes in place of the header.
        guard Self.header.starts(with: start) || start.allSatisfy({ $0 == 0 }) else {
            throw OutputError.unusable(
                "\(path) already exists, and is not from bored embed. Use a different --output.")
        }
        try write(Self.header, at: 0)
    }

    /// The embedding that was saved for an input, or nil if it is unfinished.
    ///
    /// - Parameter text: the hash of the input's text.
    func vector(at index: Int, text: [UInt8]) throws -> [Float]? {
        let slot = try lock.file.read(at: offset(of: index), count: slotByteCount)
        let bytes = slot.dropLast(Self.checksumByteCount)
        guard slot.count == slotByteCount, slot[bytes.endIndex...] == checksum(bytes, text) else {
            return nil
        }
        return SequenceTask.numbers(in: bytes)
    }

    func save(_ vector: [Float], at index: Int, text: [UInt8]) throws(OutputError) {
        let bytes = SequenceTask.bytes(of: vector)
        try write(bytes + checksum(bytes[...], text), at: offset(of: index))
    }

    /// Deletes a progress file that holds no embedding, so that a failed run leaves nothing behind.
    func removeIfEmpty() {
        if Files.byteCount(path) ?? 0 <= Self.header.count { try? Files.remove(path) }
    }

    private func offset(of index: Int) -> Int { Self.header.count + index * slotByteCount }

    private func checksum(_ vector: ArraySlice<UInt8>, _ text: [UInt8]) -> ArraySlice<UInt8> {
        SHA256.hash(model.bytes + text + vector).prefix(Self.checksumByteCount)
    }

    private func write(_ bytes: [UInt8], at offset: Int) throws(OutputError) {
        do throws(SystemError) { try lock.file.write(bytes, at: offset) } catch {
            throw .writeInterrupted(path, error)
        }
    }
}
