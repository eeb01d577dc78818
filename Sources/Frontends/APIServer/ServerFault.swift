import Customers
import Glibc
import JSON
import Platform

/// A damaged or missing file that decides who may use the API server. Until it is repaired, those
/// whom it would admit are refused.
public struct ServerFault: Hashable, Sendable {
    public let subject: String
    public let sentence: String
    public let remedy: String

    /// The faults of a data directory. The contents of another user's private files are not judged.
    public static func all(in directory: String) -> [ServerFault] {
        var faults: [ServerFault] = []
        if mayRead(CustomerStore.path(in: directory)), let fault = KeyFault(in: directory) {
            faults.append(
                ServerFault(subject: "API keys", sentence: fault.sentence, remedy: fault.remedy))
        }
        if UsageJournal.hasDamage(in: directory) { faults.append(.journal) }
        let phone = PhoneKeyFile(in: directory)
        if mayRead(phone.path), mayRead(phone.sealPath), phone.read() == .faulty {
            faults.append(.phoneKey)
        }
        if !BatchStore.isIntact(in: directory + "/batches") { faults.append(.batches) }
        return faults
    }

    /// The faults of a data directory, as its node reports them to users who can't read the files.
    public static func report(on directory: String) -> String {
        var line = JSONLine()
        line.add(
            "faults",
            all(in: directory).map { fault in
                var object = JSONLine()
                object.add("subject", fault.subject)
                object.add("sentence", fault.sentence)
                object.add("remedy", fault.remedy)
                return object
            })
        return line.text
    }

    /// Nil if the bytes are no report.
    public static func all(inReport bytes: [UInt8]) -> [ServerFault]? {
        (try? JSONValue(parsing: bytes))?["faults"]?.array?.map { object in
            func text(_ key: String) -> String { object[key]?.string ?? "" }
            return ServerFault(
                subject: text("subject"), sentence: text("sentence"), remedy: text("remedy"))
        }
    }

    private static func mayRead(_ path: String) -> Bool {
        geteuid() == 0 || Files.owner(of: path)?.user ?? geteuid() == geteuid()
    }

    static let phoneKey = ServerFault(
        subject: "web UI",
        sentence: "phone-key is missing or damaged, or is an older copy, so phones are refused.",
        remedy: "Run bored page --share to share the web UI again, or bored page --unshare.")

    private static let journal = ServerFault(
        subject: "API keys",
        sentence:
            "A usage journal was damaged, so the last requests before a crash may be unbilled.",
        remedy: "To dismiss this, delete api-keys.journal/damaged.")

    private static let batches = ServerFault(
        subject: "Batch API",
        sentence: "batches/index.db is missing or damaged, or is an older copy, so some files and "
            + "batches are unavailable.",
        remedy: "Stop the server, and restore the directory batches from a backup or delete it.")
}
