import Identity
import Policies
import Primitives

/// A household's computer, reduced to its admission control. A copy is a clone or a backup.
struct HomeComputer {
    struct Code {
        let key: NodeKeys
        let delegation: Delegation
        let hints: MemberHints?
    }

    static let root = NodeKeys(onlySigningWith: .zero, suite: .simulated)
    static let start: UInt64 = 1_800_000_000
    static let day: UInt64 = 86_400

    var admission: FleetAdmission
    /// The fleet's key, which the founder has.
    var key: NodeKeys?

    var id: NodeID { admission.member.id }
    var list: MemberList { admission.members ?? MemberList() }
    var now: UInt64 { admission.calendarSeconds }

    /// A computer that has just joined with a code, or the founder.
    init(_ keys: NodeKeys, code: Code?, saved: MemberList = MemberList(), at now: UInt64 = start) {
        let signer: any FleetSigner = code.map { Delegate($0.key, $0.delegation) } ?? Self.root
        admission = FleetAdmission(
            Fleet(key: Self.root.signingKey),
            certificate: Certificate(member: keys.id, region: "", until: 1 << 40, fleet: signer),
            member: keys, bearer: keys.id, calendarSeconds: now)
        (admission.members, admission.hints) = (saved, code?.hints)
        admission.joinList()
        guard code == nil else { return }
        key = Self.root
        admission.members?.update(member: keys.id) { $0.flags.insert(.holdsKey) }
    }

    static func keys(_ seed: UInt64) -> NodeKeys { .seeded(seed, suite: .simulated) }

    mutating func invite(_ seed: UInt64, expires: Bool = true) -> Code {
        let secret = NodeKeys(onlySigningWith: Self.keys(seed).signingSeed, suite: .simulated)
        var list = list
        let (delegation, hints) = list.addCode(
            secret, named: "invite", by: admission.member, signer: list.trustsKey ? key : nil,
            lifetime: expires ? MemberList.codeLifetime : nil, at: now)
        admission.members = list
        return Code(key: secret, delegation: delegation, hints: hints)
    }

    mutating func revoke(_ id: NodeID) {
        let now = now
        admission.members?.revoke(id, at: now)
    }

    func admits(_ other: HomeComputer) -> Bool {
        admission.admits(other.admission.sponsoredPass, of: other.id) != nil
    }

    /// Runs a session until no message is left. Returns false if the handshake fails.
    @discardableResult
    mutating func meet(_ other: inout HomeComputer) -> Bool {
        guard id != other.id, admits(other), other.admits(self) else { return false }
        let ids = [id, other.id]
        var admissions: [FleetAdmission?] = [admission, other.admission]
        var cores = [MemberListCore(isClient: false), MemberListCore(isClient: false)]
        var events = [0, 1].flatMap { cores[$0].peerEstablished(ids[1 - $0], admissions[$0]) }
        while !events.isEmpty {
            guard case .send(let bytes, let peer) = events.removeFirst() else { continue }
            let side = peer == ids[0] ? 0 : 1
            events += cores[side].receive(
                bytes, from: ids[1 - side], sender: (ids[1 - side], false), &admissions[side],
                at: .origin)
        }
        (admission, other.admission) = (admissions[0] ?? admission, admissions[1] ?? admission)
        return cores.allSatisfy(\.isSettled)
    }
}
