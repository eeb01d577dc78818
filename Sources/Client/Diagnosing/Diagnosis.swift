import Circle
import Identity
import Membership
public import MeshSession
import Platform
import Presence
import Primitives
public import Store
import Wire

/// Whether the user's computers work, and what to do if not. `bored status`, `bored health`, `bored
/// doctor` and the web UI all display it.
public struct Diagnosis: Sendable {
    public private(set) var findings: [Finding] = []
    /// Whether a node should have responded, and none did.
    public private(set) var isUnanswered = false

    public var faults: [Finding] { findings.filter(\.isFault) }
    /// The faults, and the other findings that belong in a summary.
    public var summary: [Finding] { findings.filter(\.isNotable) }

    /// - Parameters:
    ///   - computer: Nil to judge only the mesh.
    ///   - isObserver: Whether to ask what the mesh can do for anyone, and not for this user. In a
    ///     household, those are the same.
    public init(
        of computer: ComputerCondition?, seeing sight: MeshSight, isObserver: Bool = false,
        naming: Naming = .real
    ) {
        if let computer {
            judge(computer, sight, naming)
        } else if !sight.hasResponse {
            findings = [
                Finding(.node, .fault, "None responds.", "Check the nodes and the network.")
            ]
        }
        let isObserver = isObserver || computer?.node == nil && sight.health.idleCount > 0
        let own = Self.models(in: sight.fleet, naming)
        findings += Self.computers(in: sight.fleet, naming) + own
        findings += Self.gaps(in: sight, isObserver: isObserver, naming).filter { gap in
            !own.contains { $0.name == gap.name && $0.isFault }
        }
        findings += Self.departures(from: sight.fleet, naming)
        if computer != nil, faults.isEmpty, let step = Self.nextStep(for: sight.fleet) {
            findings.append(step)
        }
    }

    /// Takes in the summary of the API server, which sees the fleet for a user who has none of its
    /// secrets.
    public mutating func adopt(_ served: [Finding]) {
        let replaced = Set(served.map(\.subject) + [.fleet, .next, .access, .model])
        findings = findings.filter { !replaced.contains($0.subject) } + served
        if !faults.isEmpty { findings.removeAll { $0.subject == .next } }
    }

    private mutating func judge(_ computer: ComputerCondition, _ sight: MeshSight, _ naming: Naming)
    {
        let wall = wallMilliseconds()
        let mesh = MeshCondition(sight, from: computer, wallMilliseconds: wall)
        let own = sight.fleet.snapshot.members.first { $0.inventory.node == computer.node?.id }
        let isShutOut = computer.membership.isShutOut
        let isDelisted = computer.membership.isDelisted
        findings = computer.findings.filter { model, finding in
            // The model's own finding says more, and the network is not why an outcast is alone.
            !sight.fleet.models.contains { $0.about.model == model && $0.isDamaged }
                && !(finding.subject == .localNetwork && (isShutOut || isDelisted))
        }.map(\.finding)
        findings.append(
            Self.clock(wall: wall, noted: computer.firstSequence, lag: mesh.clockLagMilliseconds))
        if let report = computer.presence, !mesh.isClosed {
            findings += Self.presence(
                report, isRunning: mesh.place != .none, servesFleet: own?.state?.isWorking == true)
        }
        // No membership can be read with a key that is refused.
        let hasBadKey = findings.contains { $0.subject == .key && $0.isFault }
        findings += [
            isShutOut && hasBadKey ? nil : Self.membership(computer.membership),
            Self.modelStore(at: computer.modelsPath, own: own),
        ].compactMap { $0 }
        if !isShutOut, !isDelisted { findings += Self.mesh(mesh) }
        if !isDelisted, let access = Self.access(to: computer, sight.fleet, naming) {
            findings.append(access)
        }
        isUnanswered = !isShutOut && !mesh.answers && (mesh.place != .none || mesh.hasPeers)
    }
}

extension FleetModel {
    fileprivate var isDamaged: Bool { if case .damaged = obstacle { true } else { false } }
}
