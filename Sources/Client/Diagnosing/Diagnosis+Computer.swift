import Circle
import Glibc
import Membership
import MeshSession
import Platform
import Primitives
import Runtime
import Store

/// The findings about this computer.
extension Diagnosis {
    static func data(_ data: DataDirectoryStatus) -> [Finding] {
        var findings: [Finding] = []
        if !data.isWritable {
            findings.append(
                Finding(
                    .dataDirectory, .fault, "Not writable.",
                    "Free up disk space, or choose another directory with --data."))
        } else if !data.hasLocks {
            findings.append(
                Finding(
                    .dataDirectory, .hint, "The file system does not support locks.",
                    "Use the directory from one machine at a time."))
        } else {
            findings.append(Finding(.dataDirectory, .good, "Readable, writable and lockable."))
        }
        switch data.key {
        case .absent: findings.append(Finding(.key, .good, "Will be created on first start."))
        case .good where data.keepsPermissions:
            findings.append(Finding(.key, .good, "Readable only by its owner."))
        case .good:
            findings.append(
                Finding(
                    .key, .hint, "The file system cannot hide it from other users.",
                    "On a shared computer, use --data to choose a directory on a local disk."))
        case .exposed:
            findings.append(
                Finding(
                    .key, .fault, "Readable by other users.",
                    "Run chmod 600 on the file `key` in the data directory, or move it away to get "
                        + "a new key."))
        case .unusable:
            findings.append(
                Finding(
                    .key, .fault, "The file is corrupt or belongs to another user.",
                    "Restore it, or move it away to start with a new identity."))
        }
        return findings + [disk(data)].compactMap { $0 }
    }

    private static func disk(_ data: DataDirectoryStatus) -> Finding? {
        guard let free = data.freeByteCount, let whole = data.wholeByteCount else { return nil }
        let sentence = "\(sizeText(Int(clamping: free))) of \(sizeText(Int(clamping: whole))) free."
        guard free < min(Limits.scarceDiskByteCount, whole / 20) else {
            return Finding(.disk, .good, sentence)
        }
        return Finding(
            .disk, .fault, "Nearly full: \(sentence)",
            "Free up disk space to download or import models.")
    }

    /// Checks whether this machine's clock has been set back, or lags behind the clocks of other
    /// nodes.
    ///
    /// - Parameters:
    ///   - wall: Unix time in milliseconds.
    ///   - noted: The lowest sequence number that the node may sign next, which is a past time.
    static func clock(wall: UInt64, noted: UInt64, lag: UInt64) -> Finding {
        let behind = max(lag, noted > wall ? noted - wall : 0)
        guard behind >= Limits.clockToleranceMilliseconds else {
            return Finding(
                .clock, .good, "Not behind other nodes or the last start.")
        }
        return Finding(
            .clock, .fault, "At least \(behind / 60_000) minutes slow.",
            "Set the clock, preferably with a time service such as systemd-timesyncd.")
    }

    /// Reports power, load, temperature and anything else that stops the node from serving others.
    /// The owner takes priority, so none of these is a fault.
    static func presence(_ report: PresenceReport, isRunning: Bool, servesFleet: Bool) -> [Finding]
    {
        let held = report.reasons.filter { $0.outcome == "held" || $0.outcome == "resting" }
        guard !held.isEmpty else {
            return [
                Finding(
                    .idleness, .good,
                    isRunning ? "The node is serving others." : "A node would serve others.")
            ]
        }
        guard !servesFleet else {
            return [Finding(.idleness, .good, "In use, and serving your own computers.")]
        }
        return held.map { reason in
            isRunning
                ? Finding(
                    .idleness, .hint, "The node is serving only you: \(reason.name).",
                    reason.remedy)
                : Finding(.idleness, .hint, "A node would not serve others now: \(reason.name).")
        }
    }

    static func membership(_ membership: ComputerCondition.Membership) -> Finding? {
        switch membership {
        case .none: nil
        case .status(let status):
            Finding(.fleet, status.remedy.isEmpty ? .good : .fault, status.sentence, status.remedy)
        case .unreadable:
            // The error names the fleet or the user, so it is not shown.
            Finding(
                .fleet, .fault, "This user has no access to a membership of the fleet.",
                "Run bored list to see the exact error and its fix.")
        }
    }

    static func modelStore(at path: String, own: FleetSnapshot.Member?) -> Finding? {
        // The node has a sandbox of its own, and other users need no write access.
        let failure = ModelStore(path: path).writeFailure
        if own?.inventory.isWritable == false || failure.map({ $0.code != EACCES }) == true {
            let isGone = Files.linkTarget(path) != nil && !Files.isDirectory(path)
            let sentence =
                isGone ? "The disk that it was moved to is missing." : "Can't be written."
            return Finding(.modelStore, .fault, sentence, ModelStore.writeRemedy)
        }
        guard own?.isDiskFull == true else { return nil }
        let remedy = "Use bored model remove, or bored model move DIR."
        return Finding(.modelStore, .fault, "Its disk is full.", remedy)
    }

    /// The diagnosis for an installed systemd service that should be running, or nil if it is.
    static func service(_ unit: String) -> Finding? {
        let log = "sudo journalctl -u \(unit) -n 5"
        if Systemd.hasFailed(unit) {
            return Finding(
                .service, .fault, "\(unit) has failed.", "Run \(log) to see its last error.")
        }
        guard Systemd.isStopped(unit) else { return nil }
        return Finding(
            .service, .fault, "\(unit) is stopped.",
            "Run sudo systemctl start \(unit). If it stops again, see \(log).")
    }

    /// A user joined a fleet before the services were installed.
    static let servicesOutsideFleet = Finding(
        .service, .hint, "You are in a fleet, but this computer's services are not.",
        "Run bored join with a new code from another of its computers.")

    static func store(_ models: [StoredModel]) -> Finding {
        let unreadable = models.count { !$0.isReadable }
        if unreadable > 0 {
            return Finding(
                .storedModels, .fault,
                "\(unreadable) of \(models.count) are in a format that this version cannot read.",
                "Import them again; bored model list shows which ones.")
        }
        let whole = models.count(where: \.hasAllPieces)
        let sentence =
            models.isEmpty
            ? "None yet. A small model is added on first start."
            : "\(models.count) stored, \(whole) with all layers."
        return Finding(.storedModels, .good, sentence)
    }
}
