import Downloads
import Glibc
import Primitives
import Synchronization
import TestServer

/// A mock Hugging Face server on loopback, with one repository whose files are on a second server.
final class HubServer: Sendable {
    struct File: Sendable {
        var bytes: [UInt8]
        /// The digest, computed independently with sha256sum or git hash-object.
        var digest: String
    }

    /// A hook that can override the file server's reply to a range request.
    typealias Mood = @Sendable (TestServer.Request, Int) -> TestServer.Reply?

    let hub: TestServer
    let files: TestServer

    init(
        _ content: [String: File], named name: String = "owner/name",
        fileMood: @escaping Mood = { _, _ in nil }
    ) throws {
        let fileCount = Atomic<Int>(0)
        let files = try TestServer { request in
            let count = fileCount.add(1, ordering: .relaxed).newValue
            if let reply = fileMood(request, count) { return reply }
            let path = String(request.path.prefix { $0 != "?" }.dropFirst())
            guard let file = content[path] else { return TestServer.Reply(404) }
            return .file(file.bytes, for: request, ["ETag: \"\(file.digest.prefix(32))\""])
        }
        let address = files.address
        hub = try TestServer { request in
            if request.path == "/api/models/\(name)?blobs=true" {
                return TestServer.Reply(Self.listing(name, content))
            }
            let start = "/\(name)/resolve/\(Self.commit)/"
            guard request.path.hasPrefix(start) else {
                return TestServer.Reply(404, ["X-Error-Code: EntryNotFound"])
            }
            let path = request.path.dropFirst(start.count)
            return TestServer.Reply(302, ["Location: \(address)/\(path)?signed=1"])
        }
        self.files = files
    }

    static let commit = String(repeating: "c", count: 40)

    private static func listing(_ name: String, _ content: [String: File]) -> String {
        let siblings = content.sorted { $0.key < $1.key }.map { path, file in
            let hash =
                file.digest.count == 64
                ? #""lfs":{"sha256":"\#(file.digest)","size":\#(file.bytes.count)}"#
                : #""blobId":"\#(file.digest)""#
            return #"{"rfilename":"\#(path)","size":\#(file.bytes.count),\#(hash)}"#
        }
        let list = siblings.joined(separator: ",")
        return #"{"id":"\#(name)","sha":"\#(commit)","gated":false,"siblings":[\#(list)]}"#
    }
}

/// A temporary directory with a minimal user environment.
final class Desk {
    let path: String
    var environment: [String: String]

    init(_ hub: TestServer? = nil) throws {
        var template = Array("/tmp/bored-downloads-XXXXXX".utf8CString)
        // The template is a local, null-terminated string.
        guard unsafe mkdtemp(&template) != nil else { throw TestFailure(text: "mkdtemp") }
        path = String(
            decoding: template.dropLast().map { UInt8(truncatingIfNeeded: $0) }, as: UTF8.self)
        environment = ["HOME": path + "/home"]
        if let hub { environment["HF_ENDPOINT"] = hub.address }
    }

    deinit { _ = Self.run("/bin/rm", ["-rf", path]) }

    /// The outcome of a download: its messages and any error.
    struct Result {
        var model: DownloadedModel?
        var error: DownloadError?
        var notes: [String] = []
    }

    /// Runs a download. `isWanted` receives its progress, and stops it by returning false.
    func get(_ name: String, while isWanted: @escaping (DownloadProgress) -> Bool = { _ in true })
        -> Result
    {
        var result = Result()
        let values = environment
        do throws(DownloadError) {
            let download = try ModelDownload(
                into: path + "/downloads", environment: { values[$0] }, now: Self.now
            ) { event in
                switch event {
                case .note(let note):
                    result.notes.append(note)
                    return true
                case .progress(let progress): return isWanted(progress)
                }
            }
            result.model = try download.run(name)
        } catch { result.error = error }
        return result
    }

    static func now() -> Instant {
        var time = timespec()
        // `time` outlives the call.
        unsafe clock_gettime(CLOCK_MONOTONIC, &time)
        return Instant(nanoseconds: UInt64(time.tv_sec) * 1_000_000_000 + UInt64(time.tv_nsec))
    }

    /// The contents of a file, or an empty array if it does not exist.
    static func read(_ path: String) -> [UInt8] {
        let file = unsafe fopen(path, "r")
        guard let file = unsafe file else { return [] }
        defer { unsafe fclose(file) }
        var bytes: [UInt8] = []
        var buffer = [UInt8](repeating: 0, count: 1 << 20)
        while true {
            // The buffer is passed with its length.
            let count = unsafe fread(&buffer, 1, buffer.count, file)
            guard count > 0 else { return bytes }
            bytes += buffer[..<count]
        }
    }

    /// Writes a file, creating its parent directories.
    func write(_ bytes: [UInt8], to name: String) {
        let folder = name.split(separator: "/").dropLast().joined(separator: "/")
        _ = Self.run("/bin/mkdir", ["-p", "\(path)/\(folder)"])
        let file = unsafe fopen("\(path)/\(name)", "w")
        guard let file = unsafe file else { return }
        // The buffer is passed with its length.
        _ = unsafe fwrite(bytes, 1, bytes.count, file)
        unsafe fclose(file)
    }

    @discardableResult
    static func run(_ program: String, _ arguments: [String]) -> Int32 {
        let words: [UnsafeMutablePointer<CChar>?] =
            unsafe ([program] + arguments).map { unsafe strdup($0) } + [nil]
        defer { unsafe words.forEach { word in unsafe free(word) } }
        var id: pid_t = 0
        // The argument vector is nil-terminated, and its strings outlive the call.
        guard unsafe posix_spawn(&id, program, nil, nil, words, environ) == 0 else { return -1 }
        var status: Int32 = 0
        _ = unsafe waitpid(id, &status, 0)
        return status
    }
}

/// Test data that varies with its position.
func bytes(mebibytes count: Int) -> [UInt8] {
    var random = SeededRandom(seed: 7)
    var block: [UInt8] = []
    for _ in 0..<(1 << 17) {
        let word = random.next()
        block += (0..<8).map { UInt8(truncatingIfNeeded: word >> UInt64(8 * $0)) }
    }
    var bytes: [UInt8] = []
    for index in 0..<count {
        block[0] = UInt8(truncatingIfNeeded: index)
        bytes += block
    }
    return bytes
}
