import Glibc
import JSON
import Platform
import Primitives
import Store
import TextInput

/// The input history of `bored chat`: a file with one JSON string per line, readable only by its
/// owner. Concurrent chats can append to it. I/O errors only disable the history.
struct ChatHistory {
    private let path: String
    /// Whether new lines are written.
    private let isKept: Bool

    init(in directory: DataDirectory, isKept: Bool) {
        (path, self.isKept) = (directory.path + "/chat-history", isKept)
    }

    func erase() throws(SystemError) { try Files.remove(path) }

    /// Reads the most recent lines of the chat's input history, oldest first. Trims the history
    /// file to these lines if it has grown too large.
    func lines() -> [String] {
        let limit = Limits.historyByteCount
        guard let byteCount = Files.byteCount(path) else { return [] }
        let start = max(0, byteCount - limit)
        guard let bytes = try? File(path, O_RDONLY).read(at: start, count: limit) else { return [] }
        var all = ByteLines.split(bytes)
        if start > 0 { all.removeFirst() }
        let newest = all.suffix(Limits.historyLineCount)
        if start > limit {
            let text = newest.map { String(decoding: $0, as: UTF8.self) + "\n" }.joined()
            try? Files.write(Array(text.utf8), to: path, mode: 0o600, isShared: true)
        }
        return newest.compactMap { try? JSONValue(parsing: Array($0)).string }
    }

    func add(_ line: String) {
        guard isKept, line.utf8.count <= Limits.historyLineByteCount else { return }
        try? File(path, O_WRONLY | O_CREAT | O_APPEND, mode: 0o600).append(
            JSONText.quoted(line) + "\n")
    }
}
