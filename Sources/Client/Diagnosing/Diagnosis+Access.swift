import Circle
import Identity
import Membership
import MeshSession
import Platform
import Presence
import Primitives
public import Store

/// The findings about who can use this computer, and about those who have left its fleet.
extension Diagnosis {
    /// Says in one line who can use this computer, through its node or its API server.
    static func access(to computer: ComputerCondition, _ fleet: FleetReport, _ naming: Naming)
        -> Finding?
    {
        var finding = nodeAccess(to: computer, fleet, naming)
        guard let server = computer.openServer else { return finding }
        guard !server.isKeyless else {
            return Finding(
                .access, .hint,
                "Anyone who can reach this computer can use its API server, which has --no-key.",
                Installation.isPresent
                    ? "To close it, run sudo bored service unset api-listen no-key."
                    : "To close it, start bored serve without --listen.")
        }
        let keyed = "The API server also serves other computers that have one of its keys."
        finding?.sentence += " " + keyed
        return finding
    }

    /// Nil if the computer runs no node.
    private static func nodeAccess(
        to computer: ComputerCondition, _ fleet: FleetReport, _ naming: Naming
    )
        -> Finding?
    {
        guard let node = computer.node, let exposure = computer.exposure else { return nil }
        let lent = computer.isLent ? " Strangers can run the curated swarm's models." : ""
        switch exposure {
        // The fleet refuses this computer, and so its own finding says it all.
        case .members where computer.membership.isShutOut: return nil
        case .members: return Finding(.access, .good, members(fleet.snapshot.list, naming) + lent)
        case .open where !node.address.isLoopback:
            if let command = node.closeCommand {
                return Finding(
                    .access, .hint,
                    "Anyone who can reach this computer can use it, although you have not chosen "
                        + "that.", "To close it, run \(command).")
            }
            let who = node.swarm == .public ? "" : " and knows its swarm's name"
            return Finding(.access, .hint, "Anyone who can reach this computer\(who) can use it.")
        case .local, .open:
            return Finding(.access, .good, "Only this computer's users can use your models." + lent)
        }
    }

    /// The removals that some computers have yet to confirm, and the models that went with former
    /// members.
    static func departures(from fleet: FleetReport, _ naming: Naming) -> [Finding] {
        let pending = fleet.snapshot.isRevoked ? nil : fleet.snapshot.list?.pending
        let unconfirmed = pending.map {
            Finding(pending: $0.removals.map(naming.label), on: $0.computers.map(naming.label))
        }
        // One of which parts are left is a model that can't run.
        let lost = fleet.lost.filter { model in
            !fleet.models.contains { $0.about.name == model.about.name }
        }.map { model in
            let name = shellQuoted(naming.model(model.about.name))
            return Finding(
                .model, named: naming.model(model.about), .hint,
                "Its only copy went with \(naming.label(model.computer)).",
                "\(model.remedy(naming)) To forget it, run bored rm \(name).")
        }
        return (unconfirmed.map { [$0] } ?? []) + lost.prefix(listedCount)
    }

    private static func members(_ list: MemberList?, _ naming: Naming) -> String {
        let now = SystemClock.wallSeconds()
        let clients = list?.current.filter { $0.node == nil } ?? []
        let codes = list?.openCodes(at: now) ?? []
        var sentence = "Only your fleet can use this computer"
        if !clients.isEmpty {
            let names = clients.map(\.label).joined(separator: ", ")
            let isCounted = clients.count > 3 || naming.isAnonymous
            sentence += " (also \(isCounted ? "\(clients.count) more" : names), without a node)"
        }
        guard let code = codes.first else { return sentence + "." }
        let which =
            codes.count > 1
            ? "one of \(codes.count) codes: see bored fleet list"
            : "\(naming.isAnonymous ? "a code" : "the code \(code.label)"), which "
                + expiryText(code.expiresAt, at: now)
        return "\(sentence), and whoever has \(which)."
    }
}

/// When an invite code or a membership ends, as in `expires in 10 min`. Times are in Unix seconds.
public func expiryText(_ end: UInt64, at now: UInt64) -> String {
    Delegation.isLasting(until: end, at: now)
        ? "does not expire" : "expires in " + durationText(seconds: Int(end - min(end, now)))
}

extension Finding {
    public static func abridged(_ names: [String]) -> String {
        names.prefix(8).joined(separator: ", ")
            + (names.count > 8 ? " and \(names.count - 8) more" : "")
    }

    public init(pending removals: [String], on computers: [String]) {
        let list = Self.abridged
        let (has, admits, it) =
            computers.count == 1 ? ("has", "admits", "it") : ("have", "admit", "them")
        self.init(
            .pending, .hint,
            "\(list(computers)) \(has) yet to confirm the removal of \(list(removals)), and "
                + "\(admits) \(removals.count == 1 ? "it" : "them") until then.",
            "Turn \(it) on while another computer of the fleet is on, or revoke \(it) too.")
    }
}
