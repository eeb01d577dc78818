import Customers
import Glibc
import JSON
import Platform
public import Store

/// Finds the damaged or missing files that decide who may use the API server. Until one is
/// repaired, those whom it would admit are refused.
public enum ServerFault {
    /// The faults of a data directory. The contents of another user's private files are not judged.
    public static func all(in directory: String) -> [Finding] {
        var faults: [Finding] = []
        if mayRead(CustomerStore.path(in: directory)), let fault = KeyFault(in: directory) {
            faults.append(Finding(.apiKeys, .fault, fault.sentence, fault.remedy))
        }
        if UsageJournal.hasDamage(in: directory) { faults.append(journal) }
        let phone = PhoneKeyFile(in: directory)
        if mayRead(phone.path), mayRead(phone.sealPath), phone.read() == .faulty {
            faults.append(phoneKey)
        }
        if !BatchStore.isIntact(in: directory + "/batches") { faults.append(batches) }
        return faults
    }

    /// The faults of a data directory, as its node reports them to users who can't read the files.
    public static func report(on directory: String) -> String {
        var line = JSONLine()
        line.add("faults", all(in: directory).map(\.json))
        return line.text
    }

    /// Nil if the bytes are no report.
    public static func all(inReport bytes: [UInt8]) -> [Finding]? {
        (try? JSONValue(parsing: bytes))?["faults"]?.array?.map(Finding.init(json:))
    }

    private static func mayRead(_ path: String) -> Bool {
        geteuid() == 0 || Files.owner(of: path)?.user ?? geteuid() == geteuid()
    }

    static let phoneKey = Finding(
        .webUI, .fault,
        "phone-key is missing or damaged, or is an older copy, so phones are refused.",
        "Run bored page --share to share the web UI again, or bored page --unshare.")

    private static let journal = Finding(
        .apiKeys, .fault,
        "A usage journal was damaged, so the last requests before a crash may be unbilled.",
        "To dismiss this, delete api-keys.journal/damaged.")

    private static let batches = Finding(
        .batchAPI, .fault,
        "batches/index.db is missing or damaged, or is an older copy, so some files and "
            + "batches are unavailable.",
        "Stop the server, and restore the directory batches from a backup or delete it.")
}
