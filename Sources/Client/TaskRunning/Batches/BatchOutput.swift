import Glibc
import JSON
import Platform
import Primitives
import TextInput

/// The outcome of one batch request: an HTTP response or an error.
public struct BatchResult: Sendable {
    var digest: BatchDigest
    var customID: String
    /// The HTTP status and body of a batch request's result, or nil if it got no response.
    var response: (status: Int, body: String)?
    var error: (code: String, message: String)?

    /// The error code in a batch result when two chains computed different responses to the
    /// request.
    public static let differenceCode = "answers_differ"

    public init(
        digest: BatchDigest, customID: String, response: (status: Int, body: String)? = nil,
        error: (code: String, message: String)? = nil
    ) {
        (self.digest, self.customID, self.response, self.error) = (
            digest, customID, response, error
        )
    }

    /// Whether a batch request succeeded: its response has a 2xx status.
    var isGood: Bool { response.map { (200..<300).contains($0.status) } ?? false }

    /// A batch request's result as a line in OpenAI's batch output format.
    var json: String {
        let name = BatchOutput.name(of: digest)
        var line = JSONLine()
        line.add("id", BatchOutput.prefix + name)
        line.add("custom_id", customID)
        if let response {
            var object = JSONLine()
            object.add("status_code", response.status)
            object.add("request_id", name)
            // In JSON, a raw newline is only whitespace and cannot occur inside a string.
            object.add("body", raw: response.body.replacing("\n", with: " "))
            line.add("response", object)
        } else {
            line.add("response", raw: "null")
        }
        if let error {
            var object = JSONLine()
            object.add("code", error.code)
            object.add("message", error.message)
            line.add("error", object)
        } else {
            line.add("error", raw: "null")
        }
        return line.text
    }
}

/// The results file of `bored batch`, which doubles as the journal for resuming: a request is done
/// once it has a line here. Each line carries the digest of its input line.
public final class BatchOutput {
    static let prefix = "batch_req_"
    private static let start = "{\"id\":\"" + prefix

    private let lock: FileLock
    private var byteCount: Int
    /// The digests of the input lines that earlier runs of a batch completed.
    public private(set) var answered: Set<BatchDigest> = []
    public private(set) var failedCount = 0

    public static func name(of digest: BatchDigest) -> String {
        let digits = String(digest.value, radix: 16)
        return String(repeating: "0", count: 16 - digits.utf8.count) + digits
    }

    /// Opens or creates a batch's results file, and drops a partial last line left by a killed run.
    /// Throws if another run is writing to the file or if it contains anything but results.
    public init(path: String) throws {
        let output = ResumableOutput(path: path, command: "bored batch")
        let file = try output.open(journal: path, flags: O_APPEND)
        guard file.isRegular else {
            throw OutputError.unusable(
                "--output must be a regular file, because it also records progress.")
        }
        lock = try output.lock(file)
        byteCount = 0
        var lines = try FileLines(path: path)
        while let line = try lines.next() {
            guard !lines.isUTF16 else {
                throw OutputError.unusable(
                    "\(path) has been converted to UTF-16. Save it as UTF-8 to resume.")
            }
            // A system crash can leave zero bytes at the end of the file.
            if lines.isCutOff ? Self.mayBegin(line.bytes) : line.bytes.first == 0 { break }
            guard let digest = Self.digest(of: line.bytes) else {
                throw OutputError.unusable(
                    "\(path) already exists, and line \(line.number) is not a bored batch result. "
                        + "Use a different --output.")
            }
            answered.insert(digest)
            if !Self.isGood(line.bytes) { failedCount += 1 }
            byteCount = lines.byteCount
        }
        if try byteCount < self.lock.file.byteCount { try self.lock.file.resize(byteCount) }
    }

    /// Appends a result to a batch's output file. A failed write leaves no partial line.
    public func add(_ result: BatchResult) throws(OutputError) {
        let line = result.json + "\n"
        do throws(SystemError) { try lock.file.append(line) } catch {
            try? lock.file.resize(byteCount)
            throw .cannotWrite(lock.file.path, error)
        }
        byteCount += line.utf8.count
        if !result.isGood { failedCount += 1 }
    }

    public func synchronize() { try? lock.file.synchronize() }

    /// Whether a line of a batch's output file could be the start of a result, possibly cut short
    /// by a crash.
    private static func mayBegin(_ line: [UInt8]) -> Bool {
        line.first == 0 || line.starts(with: start.utf8) || start.utf8.starts(with: line)
    }

    private static func digest(of line: [UInt8]) -> BatchDigest? {
        guard line.starts(with: start.utf8) else { return nil }
        let digits = line.dropFirst(start.utf8.count).prefix(16)
        return UInt64(String(decoding: digits, as: UTF8.self), radix: 16)
            .map { BatchDigest(value: $0) }
    }

    /// Whether a line of a batch's output file has a 2xx status. Quotes inside JSON strings are
    /// escaped, so the first `"status_code":` is the real key.
    private static func isGood(_ line: [UInt8]) -> Bool {
        guard let name = line.firstRange(of: Array("\"status_code\":".utf8)) else { return false }
        return line[name.upperBound...].first == UInt8(ascii: "2")
    }
}
