import Platform
import Primitives

/// Decides which results in an output directory belong to a job's tasks, without changing anything.
public struct JobResumption {
    /// The key of each result, once the others have moved.
    private(set) var keys: [Int: Digest] = [:]
    /// The results that are not those of the task with their number. A power failure may have cost
    /// one its key.
    private(set) var displaced: [Int: Digest?] = [:]
    /// The tasks whose results are among those, or were set aside before.
    private(set) var restored: [Int: Digest] = [:]
    /// The number of tasks that need not run. A sequence needs only its latest step.
    public private(set) var doneCount = 0
    /// The number of results that no task has any more.
    public private(set) var staleCount = 0

    /// Throws if the directory is another job's, or if none of several results would be of use.
    public init(_ job: JobPlan, in path: String) throws {
        guard Files.isDirectory(path) else { return }
        let record = JobRecord(in: path)
        try record.check(job)
        let isVouchedFor = record.differences(from: job.olderIdentity).isEmpty
        let saved = try Self.readKeys(in: path)
        var keptCount = 0
        try JobDirectory.forEachResult(in: path) { index in
            if job.needsKeys || saved[index] != nil {
                // A result outside of `--each` stays, unless its inputs are here and have changed.
                let wanted =
                    job.hasLists && job.indexes.position(of: index) == nil
                    ? [] : try? job.keys(of: index)
                let key = saved[index] ?? (isVouchedFor ? wanted?.first : nil)
                guard wanted?.contains(where: { $0 == key }) ?? !job.hasLists else {
                    displaced[index] = .some(key)
                    return
                }
                keys[index] = key
            }
            keptCount += 1
            count(index, of: job)
        }
        try findMoved(job, in: path)
        guard keptCount == 0, restored.isEmpty, displaced.count > 1 else { return }
        throw record.refusal("values, files or memory options for every task")
    }

    private mutating func count(_ index: Int, of job: JobPlan) {
        guard job.indexes.position(of: index) != nil else { return }
        doneCount = job.isSequence ? max(doneCount, index) : doneCount + 1
    }

    private mutating func findMoved(_ job: JobPlan, in path: String) throws(DataError) {
        let names = Files.list(JobDirectory.earlier(in: path))
        var spare = Set(displaced.values.compactMap(\.self) + names.compactMap(Self.key))
        for (index, _) in zip(job.indexes.ranges.joined(), 0..<Limits.jobSearchedTaskCount)
        where keys[index] == nil {
            guard job.needsKeys, !spare.isEmpty else { break }
            guard let key = try job.keys(of: index).first(where: spare.contains) else { continue }
            spare.remove(key)
            (keys[index], restored[index]) = (key, key)
            count(index, of: job)
        }
        staleCount = displaced.values.count { $0.map(spare.contains) ?? true }
    }

    private static func key(_ text: String) -> Digest? {
        Bytes32(hexadecimal: text).map { Digest($0) }
    }

    /// Reads the journal of keys, and skips a line that a crash has cut short.
    static func readKeys(in path: String) throws -> [Int: Digest] {
        let bytes = try Files.read(path + JobDirectory.keysName, limit: 80 * Limits.jobTaskCount)
        var keys: [Int: Digest] = [:]
        for line in (bytes ?? []).split(separator: UInt8(ascii: "\n")) {
            let words = line.split(separator: 0x20).map { String(decoding: $0, as: UTF8.self) }
            if words.count == 2, let index = Int(words[0]) { keys[index] = key(words[1]) }
        }
        return keys
    }
}
