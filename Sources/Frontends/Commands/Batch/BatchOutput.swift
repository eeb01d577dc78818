import Glibc
import JSON
import Primitives
import Runtime

/// What became of a request.
struct BatchResult: Sendable {
    var digest: BatchDigest
    var customID: String
    /// HTTP's status and body; nil where there is none.
    var response: (status: Int, body: String)?
    var error: (code: String, message: String)?

    /// Two chains of nodes computed different answers.
    static let differenceCode = "answers_differ"

    /// Whether it is the answer that was asked for.
    var isGood: Bool { response.map { (200..<300).contains($0.status) } ?? false }

    /// A line of OpenAI's output files.
    var json: String {
        let name = BatchOutput.name(of: digest)
        var line = JSONLine()
        line.add("id", BatchOutput.prefix + name)
        line.add("custom_id", customID)
        if let response {
            var object = JSONLine()
            object.add("status_code", response.status)
            object.add("request_id", name)
            // A line end between two values is only space; within a string there is none.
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

/// The file of the results, and so the journal: a request with a line in it is done. Each line
/// names the input's line that it answers.
struct BatchOutput {
    static let prefix = "batch_req_"
    private static let start = "{\"id\":\"" + prefix

    private let file: TerminalFile
    private var byteCount: Int
    /// The input's lines that have their result from earlier runs.
    private(set) var answered: Set<BatchDigest> = []
    private(set) var failedCount = 0

    static func name(of digest: BatchDigest) -> String {
        let digits = String(digest.value, radix: 16)
        return String(repeating: "0", count: 16 - digits.utf8.count) + digits
    }

    /// Opens the file, or makes it. A line that was cut off when an earlier run was killed is taken
    /// away. Throws where another run writes to the file, or where it has something else in it.
    init(path: String) throws {
        do throws(SystemError) {
            file = try TerminalFile(path, O_RDWR | O_CREAT | O_APPEND)
        } catch {
            throw CommandError("\(path) can't be written: \(error.reason).")
        }
        guard file.isRegular else {
            throw CommandError("--output takes a file: it also keeps what is done.")
        }
        guard file.lock() else {
            throw CommandError("Another bored batch is writing to \(path).")
        }
        byteCount = 0
        var lines = try BatchLines(path: path)
        while let line = try lines.next() {
            guard !lines.isUTF16 else {
                throw CommandError("\(path) is in UTF-16 now: save it in UTF-8 to go on.")
            }
            // What a crash of the machine leaves behind is zeros.
            if lines.isCutOff ? Self.mayBegin(line.bytes) : line.bytes.first == 0 { break }
            guard let digest = Self.digest(of: line.bytes) else {
                throw CommandError(
                    "\(path) is there, and line \(line.number) is no result of bored batch: take "
                        + "another --output.")
            }
            answered.insert(digest)
            if !Self.isGood(line.bytes) { failedCount += 1 }
            byteCount = lines.byteCount
        }
        if byteCount < file.byteCount { try file.cut(to: byteCount) }
    }

    /// Adds a result: the whole line, or nothing of it.
    mutating func add(_ result: BatchResult) throws(CommandError) {
        let line = result.json + "\n"
        do throws(SystemError) { try file.write(line) } catch {
            try? file.cut(to: byteCount)
            throw CommandError("\(file.path) can't be written: \(error.reason).")
        }
        byteCount += line.utf8.count
        if !result.isGood { failedCount += 1 }
    }

    func synchronize() { file.synchronize() }

    /// Whether these bytes are a result, or the beginning of one.
    private static func mayBegin(_ line: [UInt8]) -> Bool {
        line.first == 0 || line.starts(with: start.utf8) || start.utf8.starts(with: line)
    }

    private static func digest(of line: [UInt8]) -> BatchDigest? {
        guard line.starts(with: start.utf8) else { return nil }
        let digits = line.dropFirst(start.utf8.count).prefix(16)
        return UInt64(String(decoding: digits, as: UTF8.self), radix: 16)
            .map { BatchDigest(value: $0) }
    }

    /// Quotation marks within strings have a backslash before them, so the first place that looks
    /// like the status is it.
    private static func isGood(_ line: [UInt8]) -> Bool {
        guard let name = line.firstRange(of: Array("\"status_code\":".utf8)) else { return false }
        return line[name.upperBound...].first == UInt8(ascii: "2")
    }
}
