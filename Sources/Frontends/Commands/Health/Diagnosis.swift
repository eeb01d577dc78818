import Identity
import Primitives
import Runtime

/// One thing that `bored doctor` has looked at. Neither sentence has a name, an address, a key or a
/// path, so that people can show them to others.
struct Finding: Hashable, Sendable {
    enum Outcome: String, Sendable {
        case good
        /// Worth knowing; nothing has to change.
        case hint
        /// In the way.
        case fault
    }

    var subject: String
    var outcome: Outcome
    var sentence: String
    /// What to do; empty where nothing has to be done.
    var remedy: String

    init(_ subject: String, _ outcome: Outcome, _ sentence: String, _ remedy: String = "") {
        self.subject = subject
        self.outcome = outcome
        self.sentence = sentence
        self.remedy = remedy
    }
}

/// What the mesh looks like from this computer.
struct MeshCondition: Hashable, Sendable {
    /// How a node of this computer was found.
    enum Place: Hashable, Sendable {
        /// By its data folder.
        case folder
        /// Something has the usual port: the service's node, where its folder can't be read.
        case port
        case none
    }

    var place = Place.folder
    /// Whether others were named by `--peer`.
    var hasPeers = false
    var answers = true
    /// Nodes beside the one here, and how many of them answer this computer.
    var otherCount = 0
    var reachedCount = 0
    /// Where peers are told to reach the node here.
    var addresses: [PeerAddress] = []
    var reach: Reach?
    /// Whether none of its bootstrap peers on the internet responds.
    var isCutOff = false
    /// Models of which some layers have no idle holder.
    var modelCount = 0
    var incompleteModelCount = 0
    /// Whether the node here keeps to its owner now; then its own layers are among those missing.
    var isHeld = false
    /// How far the clocks of other nodes are ahead of this one, at least.
    var clockLagMilliseconds: UInt64 = 0
}

/// Who answers at the usual port of `bored serve`.
enum GatewayCondition: Hashable, Sendable {
    case answers
    /// Another program.
    case other
    case none
}

/// Turns what was measured into findings.
enum Diagnosis {
    static func data(_ data: DataDirectoryStatus) -> [Finding] {
        var findings: [Finding] = []
        if !data.isWritable {
            findings.append(
                Finding(
                    "data folder", .fault, "It can't be written.",
                    "Make room on its disk, or name another folder by --data."))
        } else if !data.hasLocks {
            findings.append(
                Finding(
                    "data folder", .hint, "Its file system knows no locks.",
                    "Use it from one machine at a time."))
        } else {
            findings.append(Finding("data folder", .good, "It can be read, written and locked."))
        }
        switch data.key {
        case .absent: findings.append(Finding("key", .good, "The first start makes it."))
        case .good where data.keepsPermissions:
            findings.append(Finding("key", .good, "Only its owner can read it."))
        case .good:
            findings.append(
                Finding(
                    "key", .hint, "Its file system can't keep it from other users.",
                    "On a computer with other users, name a folder on its own disk by --data."))
        case .exposed:
            findings.append(
                Finding(
                    "key", .fault, "Other users can read it.",
                    "Run chmod 600 on the file `key` of the data folder, or move it away to get a "
                        + "new one."))
        case .unusable:
            findings.append(
                Finding(
                    "key", .fault, "The file is damaged, or another user's.",
                    "Restore it, or move it away to start with a new identity."))
        }
        return findings + [disk(data)].compactMap { $0 }
    }

    private static func disk(_ data: DataDirectoryStatus) -> Finding? {
        guard let free = data.freeByteCount, let whole = data.wholeByteCount else { return nil }
        let sentence = "\(size(free)) of \(size(whole)) are free."
        guard free < min(Limits.scarceDiskByteCount, whole / 20) else {
            return Finding("disk", .good, sentence)
        }
        return Finding(
            "disk", .fault, sentence, "Make room: no models can be fetched or imported.")
    }

    /// - Parameters:
    ///   - wall: milliseconds since 1970.
    ///   - noted: the lowest number that a node may sign next, which is a past time.
    static func clock(wall: UInt64, noted: UInt64, lag: UInt64) -> Finding {
        let behind = max(lag, noted > wall ? noted - wall : 0)
        guard behind >= Limits.clockToleranceMilliseconds else {
            return Finding(
                "clock", .good, "It is not behind other nodes or the last start.")
        }
        return Finding(
            "clock", .fault, "It is at least \(behind / 60_000) minutes slow.",
            "Set it, best by a time service such as systemd-timesyncd.")
    }

    /// Power, load, warmth and all else that keeps a computer from working for others: the owner
    /// comes first, so nothing of it is a fault.
    static func presence(_ report: PresenceReport, isRunning: Bool) -> [Finding] {
        let held = report.reasons.filter { $0.outcome == "held" || $0.outcome == "resting" }
        guard !held.isEmpty else {
            return [
                Finding(
                    "idleness", .good,
                    isRunning ? "The node works for others." : "A node would work for others.")
            ]
        }
        return held.map { reason in
            isRunning
                ? Finding(
                    "idleness", .hint, "The node works only for you now: \(reason.name).",
                    reason.remedy)
                : Finding("idleness", .hint, "A node would not work now: \(reason.name).")
        }
    }

    static func mesh(_ mesh: MeshCondition) -> [Finding] {
        guard mesh.place != .none || mesh.hasPeers else {
            return [
                Finding(
                    "node", .hint, "None runs here: this computer only asks.",
                    "To lend it to others, start one with bored node.")
            ]
        }
        guard mesh.answers else { return [silence(mesh)] }
        var findings = [Finding("node", .good, "It answers.")]
        if let reach = mesh.reach, reach.isHidden {
            findings.append(behindNAT(reach))
        } else if !mesh.addresses.isEmpty {
            findings.append(addresses(mesh.addresses))
        }
        findings.append(neighbours(mesh))
        if mesh.incompleteModelCount > 0 {
            findings.append(
                Finding(
                    "models in the mesh", mesh.isHeld ? .hint : .fault,
                    "\(mesh.incompleteModelCount) of \(mesh.modelCount) lack layers: nobody idle "
                        + "has them.",
                    "Lend more by --memory or --layers, or start more nodes; bored health shows "
                        + "which layers."))
        } else if mesh.modelCount > 0 {
            findings.append(
                Finding("models in the mesh", .good, "\(mesh.modelCount), with all layers."))
        }
        return findings
    }

    /// Why nobody answers.
    private static func silence(_ mesh: MeshCondition) -> Finding {
        if mesh.hasPeers {
            return Finding(
                "node", .fault, "Nobody answers where --peer says.",
                "Look whether a node runs there, in the same swarm, and whether a firewall drops "
                    + "UDP.")
        }
        guard mesh.place == .folder else {
            return Finding(
                "node", .fault, "Something has its usual port, but does not answer.",
                "A node of another swarm? Name that by --swarm. Beside another program, start one "
                    + "with bored node --listen [::]:7778.")
        }
        return Finding(
            "node", .fault, "It runs, but does not answer.", "Start it anew, and look into its log."
        )
    }

    /// - Parameter isInstalled: whether the service should run.
    static func gateway(_ gateway: GatewayCondition, isInstalled: Bool) -> Finding {
        switch gateway {
        case .answers:
            Finding("gateway", .good, "It answers the programs and browsers of this computer.")
        case .other:
            Finding(
                "gateway", .hint, "Another program has its usual port.",
                "Give it one of its own: bored serve --listen 127.0.0.1:7778")
        case .none:
            Finding(
                "gateway", .hint, "None answers at the usual port.",
                isInstalled
                    ? "systemctl status bored-serve says why."
                    : "For programs and browsers, start one with bored serve.")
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
        if mesh.otherCount == 0 {
            return Finding(
                "other nodes", .hint, "It knows none.",
                "To join others, name one of them by --peer.")
        }
        let sentence = "\(mesh.reachedCount) of \(mesh.otherCount) answer this computer."
        guard mesh.reachedCount == 0 else { return Finding("other nodes", .good, sentence) }
        return Finding(
            "other nodes", .fault, sentence, "Let UDP out of this computer and its network.")
    }

    private static func behindNAT(_ reach: Reach) -> Finding {
        let remedy = "Enable UPnP or NAT-PMP in the router, or forward the node's UDP port."
        if reach.anchors.isEmpty {
            return Finding(
                "network", .hint,
                "It is behind NAT or a firewall, and knows no public node to relay for it.", remedy)
        }
        if reach.ipv4 == .hard {
            return Finding(
                "network", .hint,
                "It is behind a symmetric NAT: traffic with other nodes behind NAT is relayed.",
                remedy)
        }
        return Finding(
            "network", .good, "It is behind NAT or a firewall: peers reach it by hole punching.")
    }

    private static func addresses(_ addresses: [PeerAddress]) -> Finding {
        if addresses.allSatisfy(\.isLoopback) {
            return Finding(
                "network", .hint, "Only programs on this computer can reach the node.",
                "For others, connect to a network, and let --listen name no address of 127.0.0.0/8."
            )
        }
        if addresses.allSatisfy(\.isPrivate) {
            return Finding(
                "network", .hint, "Nodes in the same home or company network can reach it.",
                "For others, forward its UDP port in the router, and name the outer address by "
                    + "--advertise.")
        }
        return Finding("network", .good, "Nodes anywhere are told how to reach it.")
    }

    static func store(_ models: [StoredModel]) -> Finding {
        let unreadable = models.count { !$0.isReadable }
        if unreadable > 0 {
            return Finding(
                "stored models", .fault,
                "\(unreadable) of \(models.count) are of a kind that this version can't read.",
                "Import them again; bored model list shows which.")
        }
        let whole = models.count(where: \.hasAllPieces)
        let sentence =
            models.isEmpty
            ? "None yet: the first start brings a small one."
            : "\(models.count), and \(whole) of them with all layers."
        return Finding("stored models", .good, sentence)
    }

    /// Settings in the environment, by name: what a service manager or a container passes.
    static func environment(_ names: [String]) -> [Finding] {
        names.isEmpty
            ? [] : [Finding("environment", .hint, "It sets \(names.joined(separator: ", ")).")]
    }
}
