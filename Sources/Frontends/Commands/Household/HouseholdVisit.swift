import FleetAdministration
import Identity
import Membership
import MeshNode
import MeshSession
import Platform
import Policies
import Primitives
import Runtime
import Store
import Wire

/// A short connection to this computer's household, to read its member list or to change it.
struct HouseholdVisit: ~Copyable {
    /// How long the running computers get to confirm a list.
    private static let confirmationTime = Interval.seconds(3)
    /// The first of them gets longer. It saves the list before it confirms, and a disk may be busy.
    private static let firstConfirmationTime = Interval.seconds(15)

    /// The list as the running computers have it. `publish` sends them any changes.
    var list = MemberList()
    /// The fleet's key, if this user has it and the fleet still trusts it.
    private(set) var roster: Roster?
    let client: Settings
    let own: FleetMembership
    let now = SystemClock.wallSeconds()
    private let keyDirectory: FleetKeyDirectory
    private var session: MeshSession

    /// Whether an operator's command means this computer's household, and not a fleet whose key is
    /// here.
    static func isMeant(by settings: Settings) throws -> Bool {
        guard let client = try? settings.followingLocalNode(),
            client.mesh.isHome || client.swarm.isFleet && client.isGuest
        else { return false }
        return try FleetKeyDirectory(settings).use { try $0.roster() }?.isHome != false
    }

    static func begin(_ settings: Settings) throws -> HouseholdVisit {
        let client = try settings.followingLocalNode()
        guard let own = try client.membership() else { throw FleetError.noFleetKey }
        let peers =
            try settings.mesh.peers.isEmpty
            ? client.ownComputers()?.addresses ?? [] : settings.contacts()
        let timeout = settings.isSet(.wait) ? try settings.seconds(.wait) : .seconds(5)
        var visit = HouseholdVisit(
            client: client, own: own, keyDirectory: try FleetKeyDirectory(settings),
            session: try client.joinMesh(through: peers, isObserver: true, watchesSignals: false))
        if !peers.isEmpty { _ = try visit.session.health(within: timeout) }
        try visit.settle()
        visit.readRoster()
        return visit
    }

    private mutating func settle() throws {
        try session.wait(atMost: Self.confirmationTime) {
            $0.isMemberListSettled && !$0.isCatchingUpWithPolicy
        }
        list = session.loop.node.memberList ?? list
    }

    private mutating func readRoster() {
        let saved = try? keyDirectory.use { [now] in
            (roster: try $0.currentRoster(at: now), delegations: try $0.delegations())
        }
        guard let saved, saved.roster.fleet == own.fleet, isMember else { return }
        list.update(member: own.member.id) { $0.flags.insert(.holdsKey) }
        guard list.trustsKey else { return }
        roster = saved.roster
        // An administrator's roster can't tell codes from computers.
        guard saved.roster.delegation == nil else { return }
        list.adopt(saved.roster, delegations: saved.delegations, at: now)
    }

    var isMember: Bool { list.standing(of: own.member.id) == .member && !isNewcomer && !awaitsList }
    private var awaitsList: Bool { session.loop.node.admission?.awaitsList == true }
    var isNewcomer: Bool { session.loop.node.admission?.isNewcomer == true }

    func requireMembership() throws {
        guard !isMember else { return }
        guard !awaitsList else {
            throw CommandError("This computer has lost its member list. See bored status.")
        }
        let status = MembershipStatus.delisted
        throw CommandError(
            isNewcomer
                ? "No computer of the fleet has admitted this one yet. Turn one on, or run bored "
                    + "join with a new code." : "\(status.sentence) \(status.remedy)")
    }

    func isOnline(_ member: MemberList.Member) -> Bool {
        member.id == own.member.id || member.node.map { session.loop.node.hasPeer($0) } == true
    }

    /// The members whose nodes have confirmed the list.
    var informed: [NodeID] {
        session.loop.node.memberListHolders.compactMap {
            session.loop.node.certificate(of: $0)?.member
        }
    }

    var rendezvousSecret: RendezvousSecret? {
        guard list.rendezvousRevision > 0 else { return session.loop.node.policy?.rendezvousSecret }
        return list.rendezvousSecret.map { RendezvousSecret($0, policySequence: .max) }
    }

    /// The models that the fleet would lose with these members.
    mutating func models(onlyOn members: [NodeID]) throws -> [LostModel] {
        let nodes = members.compactMap { list.member($0)?.node }
        return nodes.isEmpty || !isAnswered ? [] : try session.takeStock().models(onlyOn: nodes)
    }

    /// Saves the list, and sends it to the running computers.
    mutating func publish() throws {
        session.loop.with { [list] in $0.publish(list, at: $1, into: &$2) }
        // A local node that is slow to respond has not been met yet.
        let hasNode = (try? client.dataDirectory()).flatMap(client.askedNode) != nil
        try session.wait(atMost: Self.firstConfirmationTime) {
            $0.isMemberListSettled && ($0.peerCount > 0 || !hasNode)
                || !$0.memberListHolders.isEmpty
        }
        try settle()
        try client.dataDirectory().keep(list, of: own.fleet, as: own.member.id)
    }

    /// Takes this computer off the list, and returns whether another one was there to hear of it.
    mutating func announceLeaving() throws -> Bool {
        let isHeard = informed.contains { $0 != own.member.id }
        list.leave(own.member.id, at: now)
        try publish()
        return isHeard
    }

    /// Signs a revocation list, which is all that older nodes understand. They would shut out a
    /// code's computers with it, so those first get certificates from the fleet's key.
    mutating func signRevocations(of ids: Set<NodeID>) throws {
        guard let roster, !ids.isEmpty else { return }
        let until = (now / 86_400 + Delegation.householdDayCount) * 86_400
        let hasCodes = ids.contains { list.code($0) != nil }
        let renewals = list.current.filter {
            $0.code.map(ids.contains) ?? (hasCodes && !$0.flags.contains(.confirmed))
        }.map { Certificate(member: $0.id, region: "", until: until, fleet: roster.signer) }
        for node in list.current.compactMap(\.node) where session.loop.node.hasPeer(node) {
            for renewal in renewals {
                session.loop.with { $0.send([renewal], to: node, at: $1, into: &$2) }
            }
        }
        // Older nodes confirm neither, so allow time to retransmit a lost packet.
        if !renewals.isEmpty { try session.wait(for: .seconds(1)) }
        let known = session.loop.node.revocations.lists
        let signed = try keyDirectory.use { [now] directory in
            let lock = try directory.lockRoster()
            var roster = try directory.currentRoster(at: now)
            roster.catchUp(with: known)
            let signed = try roster.signRevocation(of: ids, at: now)
            try directory.keep(roster, holding: lock)
            try directory.keep([signed], of: roster.fleet)
            return (list: signed, roster: roster)
        }
        self.roster = signed.roster
        session.loop.with { $0.publish(signed.list, at: $1, into: &$2) }
        try session.wait(for: .seconds(1))
    }

    func noteIfAlone() {
        let others = list.current.filter { $0.id != own.member.id && $0.node != nil }
        guard !others.isEmpty, !others.contains(where: { isOnline($0) }) else { return }
        Console.note(
            "(No other computer responds, so only this one knows so far. See bored status.)")
    }

    var isAnswered: Bool { session.loop.node.peerCount > 0 }

    mutating func finish() throws { try session.leave() }
}
