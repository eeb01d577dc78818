import Identity
import JSON
import Membership
import MeshSession
import Platform
import Primitives
import Runtime
import Store

/// The result of one `bored doctor` check. Its text contains no names, addresses, keys or paths, so
/// it is safe to share.
struct Finding: Hashable, Sendable {
    /// The severity of the result of a `bored doctor` check.
    enum Outcome: String, Sendable {
        case good
        /// A diagnostic result that is worth knowing, but needs no action.
        case hint
        /// A diagnosed problem that the user needs to fix.
        case fault
    }

    var subject: String
    var outcome: Outcome
    var sentence: String
    /// The fix that `bored doctor` suggests for a problem, or empty if none is needed.
    var remedy: String

    init(_ subject: String, _ outcome: Outcome, _ sentence: String, _ remedy: String = "") {
        self.subject = subject
        self.outcome = outcome
        self.sentence = sentence
        self.remedy = remedy
    }

    var json: JSONLine {
        var object = JSONLine()
        object.add("subject", subject)
        object.add("outcome", outcome.rawValue)
        object.add("sentence", sentence)
        object.add("remedy", remedy)
        return object
    }
}

/// The state of the mesh as observed from this machine.
struct MeshCondition: Hashable, Sendable {
    /// How `bored doctor` found the node that runs on this machine.
    enum Place: Hashable, Sendable {
        /// The local node was found through its data directory.
        case folder
        /// The default node port is in use, presumably by the system service's node, whose data
        /// directory this user can't read.
        case port
        case none
    }

    var place = Place.folder
    /// Whether the user named bootstrap peers with `--peer`.
    var hasPeers = false
    /// Whether this computer joined its swarm with an invite code that names other nodes.
    var isInvited = false
    var isFleet = false
    /// Whether the local node talks to no other computer, so that its network does not matter.
    var isClosed = false
    /// The number of models that the local node should serve but cannot find anywhere.
    var unknownModelCount = 0
    var answers = true
    /// The number of other nodes that `bored doctor` learned of. `reachedCount` is how many of them
    /// responded.
    var otherCount = 0
    var reachedCount = 0
    /// The number of the user's computers that are known to be off or out of reach.
    var offlineCount = 0
    /// The addresses that the local node advertises.
    var addresses: [PeerAddress] = []
    var reach: Reach?
    var wasDialedLocally = false
    /// The network inside this computer that the local node is in, and whether it announces no way
    /// into it.
    var guestNetwork: GuestNetwork?
    var isConfined = false
    /// Whether none of the local node's bootstrap peers on the internet responds.
    var isCutOff = false
    /// The number of known models. `incompleteModelCount` is how many have layers with no idle
    /// holder.
    var modelCount = 0
    var incompleteModelCount = 0
    /// How many of the models that lack layers in the mesh this computer runs by itself.
    var ownModelCount = 0
    /// Whether the local node is currently reserved for its owner, so its layers count as missing.
    var isHeld = false
    /// A lower bound on how far this machine's clock is behind other nodes' clocks.
    var clockLagMilliseconds: UInt64 = 0
}

/// What is listening on the default port of `bored serve`.
enum GatewayCondition: Hashable, Sendable {
    case answers
    /// A program other than the BoredMesh API server is listening on the API server's default port.
    case other
    case none
}

/// Turns the measurements of `bored doctor` into findings.
enum Diagnosis {
    static func data(_ data: DataDirectoryStatus) -> [Finding] {
        var findings: [Finding] = []
        if !data.isWritable {
            findings.append(
                Finding(
                    "data folder", .fault, "Not writable.",
                    "Free up disk space, or choose another directory with --data."))
        } else if !data.hasLocks {
            findings.append(
                Finding(
                    "data folder", .hint, "The file system does not support locks.",
                    "Use the directory from one machine at a time."))
        } else {
            findings.append(Finding("data folder", .good, "Readable, writable and lockable."))
        }
        switch data.key {
        case .absent: findings.append(Finding("key", .good, "Will be created on first start."))
        case .good where data.keepsPermissions:
            findings.append(Finding("key", .good, "Readable only by its owner."))
        case .good:
            findings.append(
                Finding(
                    "key", .hint, "The file system cannot hide it from other users.",
                    "On a shared computer, use --data to choose a directory on a local disk."))
        case .exposed:
            findings.append(
                Finding(
                    "key", .fault, "Readable by other users.",
                    "Run chmod 600 on the file `key` in the data directory, or move it away to get "
                        + "a new key."))
        case .unusable:
            findings.append(
                Finding(
                    "key", .fault, "The file is corrupt or belongs to another user.",
                    "Restore it, or move it away to start with a new identity."))
        }
        return findings + [disk(data)].compactMap { $0 }
    }

    private static func disk(_ data: DataDirectoryStatus) -> Finding? {
        guard let free = data.freeByteCount, let whole = data.wholeByteCount else { return nil }
        let sentence = "\(size(free)) of \(size(whole)) free."
        guard free < min(Limits.scarceDiskByteCount, whole / 20) else {
            return Finding("disk", .good, sentence)
        }
        return Finding(
            "disk", .fault, sentence, "Free up disk space to download or import models.")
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
                "clock", .good, "Not behind other nodes or the last start.")
        }
        return Finding(
            "clock", .fault, "At least \(behind / 60_000) minutes slow.",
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
                    "idleness", .good,
                    isRunning ? "The node is serving others." : "A node would serve others.")
            ]
        }
        guard !servesFleet else {
            return [Finding("idleness", .good, "In use, and serving your own computers.")]
        }
        return held.map { reason in
            isRunning
                ? Finding(
                    "idleness", .hint, "The node is serving only you: \(reason.name).",
                    reason.remedy)
                : Finding("idleness", .hint, "A node would not serve others now: \(reason.name).")
        }
    }

    static func mesh(_ mesh: MeshCondition) -> [Finding] {
        guard mesh.place != .none || mesh.hasPeers else {
            return [
                Finding(
                    "node", .hint, "Not running: this computer is only a client.",
                    "To serve others, start a node with \(Installation.startCommand).")
            ]
        }
        guard mesh.answers else { return [silence(mesh)] }
        var findings = [Finding("node", .good, "Responding.")]
        if !mesh.isClosed, let network = network(mesh) { findings.append(network) }
        findings.append(neighbours(mesh))
        if mesh.unknownModelCount > 0 {
            findings.append(
                Finding(
                    "served models", .fault,
                    "\(mesh.unknownModelCount) not found on this computer or any known node.",
                    "Compare --model or BORED_MODELS with the names in bored health and bored "
                        + "model list."))
        }
        if mesh.modelCount > 0 { findings.append(models(mesh)) }
        return findings
    }

    /// Diagnoses whether the mesh's models are complete. Layers that are missing only because this
    /// computer is not idle need no fix if it still answers its owner's prompts.
    private static func models(_ mesh: MeshCondition) -> Finding {
        let (subject, count) = ("models in the mesh", mesh.modelCount)
        guard mesh.incompleteModelCount > 0 else {
            return Finding(
                subject, .good, "\(count), \(mesh.isFleet ? "none at fault" : "all complete").")
        }
        guard !mesh.isFleet, mesh.offlineCount == 0 else {
            let away =
                mesh.offlineCount > 0
                ? ", with \(counted(mesh.offlineCount, "computer")) offline" : ""
            return Finding(
                subject, mesh.isHeld ? .hint : .fault,
                "\(mesh.incompleteModelCount) of \(count) can't run\(away).",
                "bored status names the cause for each.")
        }
        let ownCount = mesh.isHeld ? mesh.ownModelCount : 0
        let own = "\(ownCount) of \(count) answered by this computer, for your prompts only."
        let lackingCount = mesh.incompleteModelCount - ownCount
        guard lackingCount > 0 else { return Finding(subject, .hint, own) }
        return Finding(
            subject, mesh.isHeld ? .hint : .fault,
            "\(lackingCount) of \(count) have layers that no idle node holds."
                + (ownCount > 0 ? " " + own : ""),
            "Raise --memory or --layers, or start more nodes. bored health lists the missing "
                + "layers.")
    }

    /// The diagnosis that `bored doctor` prints when no node responds.
    private static func silence(_ mesh: MeshCondition) -> Finding {
        if mesh.hasPeers {
            return Finding(
                "node", .fault, "No response from the --peer addresses.",
                "Check that a node in the same swarm is running there and that no firewall blocks "
                    + "UDP." + revocationHint(mesh))
        }
        guard mesh.place == .folder else {
            return Finding(
                "node", .fault, "The default port is in use, but no node responds.",
                "If the node is in another swarm, pass --swarm. If another program has the port, "
                    + "run bored node --listen [::]:7778.")
        }
        return Finding(
            "node", .fault, "Running, but not responding.", "Restart the node and check its log."
        )
    }

    private static func revocationHint(_ mesh: MeshCondition) -> String {
        mesh.isFleet ? " A fleet's nodes also ignore members that were revoked." : ""
    }

    /// Diagnoses this computer's fleet membership, and tells whether it keeps `bored doctor` from
    /// querying the fleet. Returns nil outside a fleet.
    static func fleet(of client: Settings, node: NodeID?) -> (finding: Finding, isShutOut: Bool)? {
        do {
            guard let status = try client.membership()?.status(of: node) else { return nil }
            let outcome: Finding.Outcome = status.remedy.isEmpty ? .good : .fault
            return (Finding("fleet", outcome, status.sentence, status.remedy), status.hasEnded)
        } catch {
            // The error names the fleet or the user, so it is not shown.
            let finding = Finding(
                "fleet", .fault, "This user has no access to a membership of the fleet.",
                "Run bored health to see the exact error and its fix.")
            return (finding, true)
        }
    }

    /// The diagnosis for an installed systemd service that should be running, or nil if it is.
    static func service(_ unit: String) -> Finding? {
        let log = "sudo journalctl -u \(unit) -n 5"
        if Systemd.hasFailed(unit) {
            return Finding(
                "service", .fault, "\(unit) has failed.", "Run \(log) to see its last error.")
        }
        guard Systemd.isStopped(unit) else { return nil }
        return Finding(
            "service", .fault, "\(unit) is stopped.",
            "Run sudo systemctl start \(unit). If it stops again, see \(log).")
    }

    /// A user joined a fleet before the services were installed.
    static let servicesOutsideFleet = Finding(
        "service", .hint, "You are in a fleet, but this computer's services are not.",
        "Run bored join with a new code from another of its computers.")

    /// Diagnoses whether the API server is listening on its default port.
    ///
    /// - Parameter isInstalled: Whether the service is installed and so should be running.
    static func gateway(_ gateway: GatewayCondition, isInstalled: Bool) -> Finding {
        switch gateway {
        case .answers:
            Finding("gateway", .good, "Serving local API clients and browsers.")
        case .other:
            Finding(
                "gateway", .hint, "Another program is using the default port.",
                "Use another port: bored serve --listen 127.0.0.1:7778")
        case .none:
            Finding(
                "gateway", .hint, "No response on the default port.",
                isInstalled
                    ? "Check systemctl status bored-serve."
                    : "For API clients and the web UI, start it with bored serve.")
        }
    }

    private static func neighbours(_ mesh: MeshCondition) -> Finding {
        if mesh.isCutOff {
            return Finding(
                "other nodes", mesh.otherCount == 0 ? .fault : .hint,
                "No bootstrap peer on the internet responds.",
                "Check that one is running, in the same swarm, and that this network allows "
                    + "outbound UDP. There is no fallback to TCP.")
        }
        if mesh.otherCount == 0, mesh.isInvited {
            return Finding(
                "other nodes", .fault, "No node responds at the invite code's addresses.",
                "Check that the computer that invited this one is running, or get a new code."
                    + revocationHint(mesh))
        }
        if mesh.otherCount == 0 {
            return Finding(
                "other nodes", .hint, "None known.",
                "To pool computers, run bored invite here, and bored join on the others.")
        }
        let sentence = "\(mesh.reachedCount) of \(mesh.otherCount) reachable."
        guard mesh.reachedCount == 0 else { return Finding("other nodes", .good, sentence) }
        return Finding(
            "other nodes", .fault, sentence, "Allow outbound UDP on this computer and its network.")
    }

    static func store(_ models: [StoredModel]) -> Finding {
        let unreadable = models.count { !$0.isReadable }
        if unreadable > 0 {
            return Finding(
                "stored models", .fault,
                "\(unreadable) of \(models.count) are in a format that this version cannot read.",
                "Import them again; bored model list shows which ones.")
        }
        let whole = models.count(where: \.hasAllPieces)
        let sentence =
            models.isEmpty
            ? "None yet. A small model is added on first start."
            : "\(models.count) stored, \(whole) with all layers."
        return Finding("stored models", .good, sentence)
    }

    /// Lists the command-line options that are set through environment variables, typically by a
    /// service manager or a container.
    static func environment(_ names: [String]) -> [Finding] {
        names.isEmpty
            ? [] : [Finding("environment", .hint, "Sets \(names.joined(separator: ", ")).")]
    }
}
