import Circle
import Identity
import MeshSession
import Presence
import Primitives
import Store
import Wire

/// The findings about the user's computers and models.
extension Diagnosis {
    /// The most computers or models for which there are findings of one kind.
    static let listedCount = 8

    static func computers(in fleet: FleetReport, _ naming: Naming) -> [Finding] {
        let (members, local) = (fleet.snapshot.members, fleet.localNode)
        let others = members.filter { $0.inventory.node != local?.id }
        var findings = others.compactMap { member in
            member.problem.map {
                Finding(
                    .computer, named: naming.label(member.inventory.name), .fault, $0,
                    "Run bored status there.")
            }
        }.prefix(listedCount).map { $0 }
        // A closed computer serves only its owner anyway.
        if let own = members.first(where: { $0.inventory.node == local?.id }),
            let state = own.state,
            state.presence == .paused || !state.isWorking && local?.isClosed == false
        {
            findings.append(
                Finding(
                    .computer, named: naming.label(own.inventory.name), .hint,
                    "It serves only you now.",
                    state.presence == .paused
                        ? "To end the pause, run bored resume." : "For details, run bored presence."
                ))
        }
        guard !others.isEmpty, others.allSatisfy({ $0.state == nil }) else { return findings }
        return findings + [
            Finding(
                .fleet, .hint, "No other computer responds.",
                "If one is on, check that firewalls allow UDP ports 7777 and 5353. One on another "
                    + "network needs bored fleet rendezvous on, or --peer. Virtual machines and "
                    + "containers seem offline until a computer that they can dial is on. If its "
                    + "address changed, run bored invite there, and bored join on them.")
        ]
    }

    static func models(in fleet: FleetReport, _ naming: Naming) -> [Finding] {
        let models = fleet.models.filter { !$0.about.isBuiltIn }
        let blocked = models.compactMap { $0.finding(naming) }
        let isAnyOffline = fleet.snapshot.members.contains { $0.state == nil }
        let unpinned = models.filter { $0.isPinned && $0.state == .notLoaded && isAnyOffline }.map {
            Finding(
                .model, named: naming.model($0.about), .hint,
                "Pinned, but not loaded while a computer is offline.",
                "It may run only where it is stored whole.")
        }
        return (blocked.filter(\.isFault) + blocked.filter { !$0.isFault } + unpinned)
            .prefix(listedCount).map { $0 }
    }

    /// The models with layers that no idle node holds. A household loads them when it needs them.
    static func gaps(in sight: MeshSight, isObserver: Bool, _ naming: Naming) -> [Finding] {
        let (snapshot, local) = (sight.fleet.snapshot, sight.fleet.localNode)
        let count = sight.health.models.count
        guard count > 0, snapshot.list == nil, !snapshot.isRevoked, local?.isClosed != true
        else { return [] }
        let own = sight.health.nodes.first { $0.state.id == local?.id }?.state
        let lacking = sight.health.models.filter { !$0.missing.isEmpty }
        let faulty = lacking.filter { model in
            guard snapshot.isPrivate, snapshot.omittedCount == 0 else {
                return isObserver
                    || !snapshot.isPrivate && own?.isWorking == true
                        && own?.holding(of: model.digest)?.layers.isEmpty == false
            }
            // An operator's fleet loads what its policy offers, and the rest on demand.
            return snapshot.offered.contains(model.digest)
                || isObserver && model.holderCounts.contains { $0 > 0 }
        }
        let ownCount = lacking.count { model in
            sight.fleet.models.contains { $0.about.model == model.digest && $0.runsHere }
        }
        let clauses = [
            (lacking.count - ownCount, "have layers that no idle node holds."),
            (ownCount, "answered by this computer, for your prompts only."),
        ].filter { $0.0 > 0 }.map { "\($0) of \(count) \($1)" }
        let overview =
            clauses.isEmpty
            ? Finding(.meshModels, .good, "\(count), all complete.")
            : Finding(.meshModels, .hint, clauses.joined(separator: " "))
        return [overview] + faulty.prefix(listedCount).map { gap(in: $0, sight.health, naming) }
    }

    private static func gap(
        in model: HealthReport.ModelLine, _ mesh: HealthReport, _ naming: Naming
    )
        -> Finding
    {
        let held = mesh.nodes.compactMap { $0.state.holding(of: model.digest)?.layers }
        let areHeld = model.missing.allSatisfy { layer in held.contains { $0.contains(layer) } }
        return Finding(
            .model, named: naming.isAnonymous ? "model \(model.digest.short)" : model.name, .fault,
            "No idle node holds layers \(layerList(model.missing)).",
            areHeld
                ? "Wait until their nodes are idle, or start more nodes."
                : "Start more nodes, or raise their --memory or --layers.")
    }

    /// What a user whose computers work would do next.
    static func nextStep(for fleet: FleetReport) -> Finding? {
        let members = fleet.snapshot.members
        let advice: String? =
            if fleet.models.allSatisfy(\.about.isBuiltIn) {
                "Get a model with bored pull OWNER/REPOSITORY."
            } else if members.isEmpty {
                "To pool computers, start with \(Installation.startCommand)."
            } else if members.allSatisfy({ $0.inventory.node == fleet.localNode?.id }) {
                "To add another computer, run bored invite."
            } else { nil }
        return advice.map { Finding(.next, .hint, $0) }
    }

    /// Formats layers as inclusive ranges, such as `0-3, 7`.
    private static func layerList(_ layers: [Int]) -> String {
        layers.filter { !layers.contains($0 - 1) }.map { first in
            let last = (first...).first { !layers.contains($0 + 1) } ?? first
            return first == last ? "\(first)" : "\(first)-\(last)"
        }.joined(separator: ", ")
    }
}
