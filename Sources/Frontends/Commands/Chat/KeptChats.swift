import Chats
import Glibc
import JSON
import Platform
import Presence
import Primitives
import Store

/// The conversations that `bored chat` keeps by itself, in a directory that only their owner can
/// read. Each is a file in the format of `/save`, with the model's name added.
///
/// A file is named after the time of its last response, and gets a new name with each. Two
/// terminals that continue the same chat therefore end up with one file each.
struct KeptChats {
    struct Entry {
        fileprivate let seconds: UInt64
        fileprivate let name: String

        var ageSeconds: Int { max(0, Int(SystemClock.wallSeconds()) - Int(clamping: seconds)) }
    }

    private let path: String

    init(in directory: DataDirectory) { path = directory.path + "/chats" }

    /// The chats, starting with the latest.
    var entries: [Entry] {
        Files.list(path).compactMap { name in
            name.wholeMatch(of: #/([0-9]{1,12})-[0-9]+\.json/#).flatMap { UInt64($0.1) }
                .map { Entry(seconds: $0, name: name) }
        }.sorted { ($0.seconds, $0.name) > ($1.seconds, $1.name) }
    }

    func read(_ entry: Entry) throws -> (conversation: Conversation, model: String?) {
        var file = try ChatFile(path: path + "/" + entry.name)
        let all = exchange(&file.others, with: JSONObject())
        for (name, value) in zip(all.keys, all.values) where name != "model" {
            file.others.add(value, for: name)
        }
        return (try Conversation(file), all["model"]?.string.flatMap { $0.isEmpty ? nil : $0 })
    }

    /// Keeps a conversation in place of its earlier state, and erases the chats beyond the limits.
    func keep(_ conversation: Conversation, model: String, replacing earlier: Entry?) throws
        -> Entry
    {
        var variables = conversation.chat.variables
        variables.set(.string(model), for: "model")
        let bytes = Array(conversation.json(variables: variables).utf8)
        guard bytes.count <= Limits.textFileByteCount else {
            throw CommandError("it exceeds \(sizeText(Limits.textFileByteCount))")
        }
        // The order holds even within one second, or if the clock was set back.
        let seconds = max(SystemClock.wallSeconds(), (entries.first?.seconds ?? 0) + 1)
        let entry = Entry(seconds: seconds, name: "\(seconds)-\(getpid()).json")
        try Files.makeDirectory(path, mode: 0o700)
        try Files.write(bytes, to: path + "/" + entry.name, mode: 0o600)
        if let earlier { try Files.remove(path + "/" + earlier.name) }
        var total = 0
        for (index, old) in entries.enumerated() {
            total += Files.byteCount(path + "/" + old.name) ?? 0
            if index >= Limits.keptChatCount || total > Limits.keptChatByteCount {
                try Files.remove(path + "/" + old.name)
            }
        }
        return entry
    }

    /// Erases every chat, including what an interrupted write has left.
    func erase() throws {
        for name in Files.list(path) { try Files.remove(path + "/" + name) }
        // A directory that can't be read looks empty. The C string outlives the call.
        guard unsafe rmdir(path) == 0 || errno == ENOENT else {
            throw CommandError("Cannot erase \(path): \(SystemError.last("rmdir").reason).")
        }
    }

    /// A numbered table of the chats.
    var table: String {
        let rows = entries.enumerated().map { index, entry in
            let chat = try? read(entry)
            return [
                "\(index + 1)", durationText(seconds: entry.ageSeconds) + " ago", chat?.model ?? "",
                chat?.conversation.title ?? "(unreadable)",
            ].map(TerminalText.shown)
        }
        return rows.isEmpty ? "(no chats are kept)" : columns(rows).joined(separator: "\n")
    }
}
