import Discovery
import Identity
import Membership
import MeshNode
import Platform
import Policies
import Primitives
import Runtime
import Store
import Wire

/// Keeps a running node's access files whole, and watches whether the computer is open.
struct AccessPatrol {
    private static let auditInterval = Interval.seconds(5)
    private static let lookInterval = Interval.milliseconds(500)

    /// What `bored status` says about the files. A repair stays there until the node restarts.
    private(set) var warning: Finding?
    /// The value for `RunningNode.closeCommand`.
    private(set) var closeCommand: String?
    private(set) var hasLostPolicy = false
    private let settings: Settings
    private let directory: DataDirectory
    private let keys: NodeKeys
    private let log: NodeLog
    /// The code that the node runs with, as a data directory holds it.
    private let code: Invitation?
    private var latest: AccessAudit
    private var logged: Set<AccessFault> = []
    private var nextAudit = Instant.origin
    private var nextLook = Instant.origin

    /// Saves the code of `--join`, so that the next start does not need it, and repairs the files.
    init(_ settings: Settings, in directory: DataDirectory, keys: NodeKeys, log: NodeLog) {
        (self.settings, self.directory, self.keys, self.log) = (settings, directory, keys, log)
        code = try? settings.mesh.code?.enrolling { keys.id }
        do { try settings.mesh.rememberGivenCode(in: directory) } catch {
            log.write(
                "join",
                "cannot save the invite code, so the next start needs --join again: \(error)")
        }
        latest = AccessAudit(of: directory.path)
        hasLostPolicy = latest.hasLostPolicy
        repair(latest)
    }

    mutating func advance(_ loop: borrowing NodeLoop, _ node: RunningNode) {
        let now = SystemClock.now()
        guard nextLook <= now else { return }
        nextLook = now + Self.lookInterval
        let isUndecided =
            Exposure(of: node, in: directory.path) == .open && !node.hasChosenMesh
            && !node.address.isLoopback && !settings.hasInvited(directory)
        let isLeftOpen = DataDirectory.wasLeftOpen(in: directory.path)
        closeCommand = !isUndecided ? nil : isLeftOpen ? "bored leave" : "bored invite"
        // The owner who has applied a remedy should see the fault go at once.
        if warning.map(\.isFault) == true, settings.mesh.closure == nil,
            case let audit = AccessAudit(of: directory.path), audit.faults.isEmpty
        {
            repair(audit)
        }
        guard nextAudit <= now else { return }
        nextAudit = now + Self.auditInterval
        // What two audits in a row find is not a change that another process is making.
        let audit = AccessAudit(of: directory.path)
        guard exchange(&latest, with: audit) == audit else { return }
        if node.swarm.isFleet, audit.faults.contains(where: { $0.effect != .none }) {
            save(loop.node)
        }
        repair(audit)
    }

    /// Writes what the node has in memory, in place of files that are lost with their spares.
    private func save(_ node: borrowing Node) {
        guard let admission = node.admission else { return }
        if let list = admission.members, !admission.awaitsList {
            try? directory.keep(list, of: admission.fleet, as: admission.member.id)
        }
        try? directory.keep(admission.revocations.lists, of: admission.fleet)
        try? directory.keep(node.policyHistory.all, of: admission.fleet)
        if let code, directory.invitation == nil { try? directory.keep(code) }
    }

    private mutating func repair(_ audit: AccessAudit) {
        try? audit.repair(directory)
        // The computer's users follow the service by these files.
        if directory.path == Installation.path { try? ServiceSwarm.announce(code, keys: keys) }
        for fault in audit.faults where logged.insert(fault).inserted {
            log.write("warning", fault.sentence + " " + fault.remedy)
        }
        let left = audit.faults.isEmpty ? [] : AccessAudit(of: directory.path).faults
        if let fault = settings.mesh.closure ?? left.first(where: { $0.effect != .none }) {
            warning = Finding(.accessFiles, .fault, fault.sentence, fault.remedy)
        } else {
            // A file that the owner has given up, as by leaving, was not repaired.
            let names = Set(logged.map(\.name)).filter { Files.stamp(directory.file($0)) != nil }
            let sentence =
                "Repaired after damage or loss: \(names.sorted().joined(separator: ", "))."
            let remedy = "If that happens again, check the disk."
            warning = names.isEmpty ? nil : Finding(.accessFiles, .hint, sentence, remedy)
        }
    }
}
