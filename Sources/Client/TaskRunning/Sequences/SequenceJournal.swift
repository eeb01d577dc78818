import Identity
import Platform
import Primitives
import Tasks
import Trust
import Workloads

/// The file that keeps finished embeddings or logits until all are done, so that an interrupted run
/// can resume.
///
/// A record has a key, a vector and a checksum. The key covers the model and the input, but not the
/// input's position. Records are appended at multiples of their size, so whatever is torn or was
/// written for another model is just a record that nobody asks for.
final class SequenceJournal {
    typealias Key = UInt128

    /// A record's key and checksum.
    static let sealByteCount = 24
    private static let header = Array("bored embed progress 2\n".utf8)
    /// Starts a file of an older release, which has a slot for each position in the input.
    private static let slotsHeader = Array("bored embed progress 1\n".utf8)

    let path: String
    let authorship: AuthorshipLog
    private let lock: FileLock
    private let model: Digest
    private let vectorByteCount: Int
    private let hasSlots: Bool
    /// The number of the last record with each key.
    private(set) var records: [Key: Int] = [:]
    private(set) var recordCount = 0

    static func path(for output: String) -> String { output + ".progress" }

    /// Opens or creates the progress file for an output. Throws if another run is using it, or if
    /// the file is something else.
    init(for output: String, model: OpenedSequenceModel) throws {
        (path, authorship) = (Self.path(for: output), AuthorshipLog(for: output))
        (self.model, vectorByteCount) = (model.program.digest, 4 * model.weights.outputCount)
        let output = ResumableOutput(path: output, command: "bored embed")
        lock = try output.lock(try output.open(journal: path))
        let start = try lock.file.read(at: 0, count: Self.header.count)
        // A system crash can leave zero bytes in place of either header.
        let hasSlots = start == Self.slotsHeader || !start.isEmpty && start.allSatisfy { $0 == 0 }
        guard hasSlots || Self.header.starts(with: start) else {
            throw OutputError.unusable(
                "\(path) already exists, and is not from bored embed. Use a different --output.")
        }
        self.hasSlots = hasSlots
        if !hasSlots { try write(Self.header, at: 0) }
        while case let key = try lock.file.read(at: offset(of: recordCount), count: 16),
            !key.isEmpty
        {
            try index(Self.key(in: key))
        }
    }

    /// A run that fails before its first result leaves nothing behind.
    deinit { if Files.byteCount(path) ?? .max <= Self.header.count { try? Files.remove(path) } }

    /// - Parameter input: The hash of what the model is given.
    func key(of input: [UInt8]) -> Key { Self.key(in: SHA256.hash(model.bytes + input)) }

    static func key(in seal: [UInt8]) -> Key { seal.prefix(16).reduce(0) { $0 << 8 | Key($1) } }

    static func seal(of vector: [Float], for key: Key) -> [UInt8] {
        let bytes = (0..<16).reversed().map { UInt8(truncatingIfNeeded: key >> (8 * $0)) }
        return bytes + SHA256.hash(bytes + SequenceTask.bytes(of: vector)).prefix(8)
    }

    /// The result that was saved for an input, or nil if it is unfinished.
    func vector(for key: Key) throws -> [Float]? {
        guard let number = records[key] else { return nil }
        let record = try lock.file.read(at: offset(of: number), count: recordByteCount)
        guard record.count == recordByteCount else { return nil }
        let vector = SequenceTask.numbers(in: record[Self.sealByteCount...])
        return record.starts(with: Self.seal(of: vector, for: key)) ? vector : nil
    }

    func save(_ vector: [Float], for key: Key) throws(OutputError) {
        let record = Self.seal(of: vector, for: key) + SequenceTask.bytes(of: vector)
        try write(record, at: offset(of: recordCount))
        try index(key)
    }

    /// Saves the results of one task, and who has computed them.
    func save(_ results: [(key: Key, vector: [Float])], _ origin: Authorship) throws(OutputError) {
        guard !results.isEmpty else { return }
        try authorship.add(results.map { String($0.key, radix: 16) }, origin)
        for (key, vector) in results { try save(vector, for: key) }
    }

    /// Erases the results that a node computed unchecked before it was convicted, and returns
    /// their number.
    func recall(by convictions: Convictions) throws -> Int {
        let keys = try authorship.recalled(by: convictions).compactMap { Key($0, radix: 16) }
        let numbers = keys.compactMap { records.removeValue(forKey: $0) }
        let erased = [UInt8](repeating: 0, count: recordByteCount - 16)
        // The key stays, so that the record still hides earlier ones for it.
        for number in numbers { try write(erased, at: offset(of: number) + 16) }
        return numbers.count
    }

    /// Makes a record of the slot that an older release filled for an input, if there is one. A
    /// slot has the vector, and 16 bytes of a hash that also covers the model and the input.
    func adoptSlot(at index: Int, input: [UInt8]) throws -> Bool {
        guard hasSlots else { return false }
        let size = vectorByteCount + 16
        let slot = try lock.file.read(at: Self.slotsHeader.count + index * size, count: size)
        let bytes = slot.prefix(vectorByteCount)
        guard slot[bytes.endIndex...] == SHA256.hash(model.bytes + input + bytes).prefix(16)
        else { return false }
        try save(SequenceTask.numbers(in: bytes), for: key(of: input))
        return true
    }

    private var recordByteCount: Int { Self.sealByteCount + vectorByteCount }

    private func offset(of number: Int) -> Int { Self.header.count + number * recordByteCount }

    private func index(_ key: Key) throws(OutputError) {
        guard records.count < Limits.journalRecordCount else {
            throw .unusable("\(path) has too many results. Delete it, or use a different --output.")
        }
        records[key] = recordCount
        recordCount += 1
    }

    private func write(_ bytes: [UInt8], at offset: Int) throws(OutputError) {
        do throws(SystemError) { try lock.file.write(bytes, at: offset) } catch {
            throw .writeInterrupted(path, error)
        }
    }
}
