import Glibc
import JSON
import Platform
import Primitives
import TextInput
public import Trust

/// The results file of `bored batch`, which doubles as the journal for resuming.
public final class BatchOutput {
    /// What a stored result says about how it was computed.
    public struct Origin: Hashable {
        /// Nil in the results of older releases.
        public let fingerprint: String?
        public let model: String?
        /// The start of the model's digest, in the APIs that report it.
        public let modelDigest: String?
    }

    private static let start = "{\"id\":\"" + BatchResult.idPrefix

    public let path: String
    /// The requests that earlier runs completed without an error.
    public private(set) var stored: [BatchDigest: Origin] = [:]
    /// For each line, the request that it completes; nil for a failure or a repetition.
    private var lines: [BatchDigest?] = []
    /// The requests whose results an older release has written, by the digests of their text.
    private var renamed: [BatchDigest: BatchDigest] = [:]
    private var byteCount = 0
    private let output: ResumableOutput
    private var lock: FileLock?
    private let authorship: AuthorshipLog

    /// Where results go whose requests have changed or were removed.
    public var outdatedPath: String { path + ".outdated" }

    /// Reads a results file, up to a partial line that a killed run has left. Throws if another run
    /// is writing to it, or if it contains anything but results.
    ///
    /// - Parameter isReadOnly: Whether the file is neither created nor locked.
    public init(path: String, isReadOnly: Bool) throws {
        (self.path, output) = (path, ResumableOutput(path: path, command: "bored batch"))
        authorship = AuthorshipLog(for: path)
        guard Files.permissions(path) == nil || Files.byteCount(path) != nil else {
            throw OutputError.unusable(
                "--output must be a regular file, because it also records progress.")
        }
        guard Files.isDirectory(Files.parent(of: path)) else {
            throw OutputError.cannotWrite(path, SystemError(code: ENOENT, call: "open"))
        }
        guard Files.byteCount(path) != nil || ![".gz", ".zst"].contains(where: path.hasSuffix)
        else { throw OutputError.unusable("Results are not compressed. End --output with .jsonl.") }
        if !isReadOnly { lock = try output.lock(output.open(journal: path, flags: O_APPEND)) }
        if Files.byteCount(path) != nil { try read() }
        if !isReadOnly, stored.isEmpty { authorship.remove() }
    }

    /// Finds the results that older releases have stored under the text of these requests.
    public func recognize(_ requests: some Sequence<(digest: BatchDigest, textDigest: BatchDigest)>)
        throws
    {
        for (digest, text) in requests where stored[text] != nil { renamed[text] = digest }
        if !renamed.isEmpty { try read() }
    }

    /// The requests whose results a node computed unchecked before it was convicted.
    public func recalled(by convictions: Convictions) throws -> Set<BatchDigest> {
        let keys = try authorship.recalled(by: convictions)
        return Set(keys.compactMap { digest(of: Array(("{\"id\":\"" + $0).utf8)) })
    }

    /// Moves some results of this run or earlier ones to `outdatedPath`, and returns how many there
    /// were.
    public func recall(_ recalled: Set<BatchDigest>) throws -> Int {
        guard !recalled.isEmpty else { return 0 }
        try read()
        let kept = Set(stored.keys).subtracting(recalled)
        let count = stored.count - kept.count
        if count > 0 { try keep(only: kept) }
        stored = stored.filter { kept.contains($0.key) }
        return count
    }

    private func read() throws {
        (stored, lines, byteCount) = ([:], [], 0)
        var file = try FileLines(path: path)
        var origins: Set<Origin> = []
        while let line = try file.next() {
            guard !file.isUTF16 else {
                throw OutputError.unusable(
                    "\(path) has been converted to UTF-16. Save it as UTF-8 to resume.")
            }
            // A system crash can leave zero bytes at the end of the file.
            if file.isCutOff ? Self.mayBegin(line.bytes) : line.bytes.first == 0 { break }
            guard let digest = digest(of: line.bytes) else {
                throw OutputError.unusable(
                    "\(path) already exists, and line \(line.number) is not a bored batch result. "
                        + "Use a different --output.")
            }
            let origin = stored[digest] == nil ? Self.origin(of: line.bytes) : nil
            if let origin { stored[digest] = origins.insert(origin).memberAfterInsert }
            lines.append(origin == nil ? nil : digest)
            byteCount = file.byteCount
        }
    }

    /// Leaves only these results in the file, and moves other successful ones to `outdatedPath`.
    /// It precedes `add`.
    public func keep(only current: Set<BatchDigest>) throws {
        do {
            guard current.count < lines.count else { return try lock?.file.resize(byteCount) ?? () }
            let target = Files.realPath(path)
            let temporary = "\(Files.parent(of: target))/.\(Files.name(of: target)).new"
            defer { try? Files.remove(temporary) }
            let new = try output.lock(output.open(journal: temporary, flags: O_APPEND | O_TRUNC))
            if let mode = Files.permissions(target)?.mode { fchmod(new.file.number, mode) }
            try copy(to: new.file, where: current.contains)
            if current.count < stored.count {
                try copy(to: output.open(journal: outdatedPath, flags: O_APPEND)) {
                    !current.contains($0)
                }
            }
            try Files.rename(temporary, to: target)
            byteCount = try new.file.byteCount
            lock = consume new
        } catch let error as SystemError {
            throw OutputError.cannotWrite(path, error)
        }
    }

    private func copy(to target: borrowing File, where isWanted: (BatchDigest) -> Bool) throws {
        var file = try FileLines(path: path)
        for digest in lines {
            guard let line = try file.next() else { throw OutputError.inputChanged }
            guard let digest, isWanted(digest) else { continue }
            try target.append(String(decoding: line.bytes, as: UTF8.self) + "\n")
        }
        try target.synchronize()
    }

    /// Appends a result. A failed write leaves no partial line.
    public func add(_ result: BatchResult) throws(OutputError) {
        try authorship.add([BatchResult.idPrefix + result.request.digest.text], result.authorship)
        let line = result.json + "\n"
        do throws(SystemError) { try lock?.file.append(line) } catch {
            try? lock?.file.resize(byteCount)
            throw .writeInterrupted(path, error)
        }
        byteCount += line.utf8.count
        // Otherwise the remaining results would go to a file that no longer has a name.
        guard Files.byteCount(path) == byteCount else {
            throw .unusable(
                "\(path) was edited, moved or deleted during the run. Run the same command to "
                    + "resume.")
        }
    }

    public func synchronize() { try? lock?.file.synchronize() }

    /// Whether a line could be the start of a result, cut short by a crash.
    private static func mayBegin(_ line: [UInt8]) -> Bool {
        line.first == 0 || line.starts(with: start.utf8) || start.utf8.starts(with: line)
    }

    private func digest(of line: [UInt8]) -> BatchDigest? {
        guard line.starts(with: Self.start.utf8) else { return nil }
        let digits = line.dropFirst(Self.start.utf8.count).prefix(16)
        return UInt64(String(decoding: digits, as: UTF8.self), radix: 16)
            .map { BatchDigest(value: $0) }.map { renamed[$0] ?? $0 }
    }

    /// Nil if the line is damaged, or records a failure.
    private static func origin(of line: [UInt8]) -> Origin? {
        guard let result = try? JSONValue(parsing: line), let response = result["response"],
            response["status_code"]?.integer == 200
        else { return nil }
        return Origin(
            fingerprint: result["fingerprint"]?.string, model: response["body"]?["model"]?.string,
            modelDigest: response["body"]?["system_fingerprint"]?.string.map {
                String($0.trimmingPrefix("fp_").prefix(16))
            })
    }
}
