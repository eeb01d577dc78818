import Discovery
import Identity
import Networking
import Pairing
import Platform
public import Primitives
import Synchronization

/// A node's pairing offers. The control socket's thread opens them, and the event loop answers the
/// computers that come for them.
public final class PairingDesk: Sendable {
    private struct State {
        var inviter = PairingInviter()
        /// This computer's subnets when the last offer was opened.
        var subnets: [LinkAddress] = []
        /// The open codes that only their offers lead to, and whether each has been handed out.
        var hidden: [NodeID: Bool] = [:]
    }

    private let state = Mutex(State())
    /// Spares the event loop the lock while there is nothing to do.
    private let hasOffers = Atomic(false)

    public init() {}

    public var counters: ModuleCounters {
        ModuleCounters("pairing", state.withLock { $0.inviter.counters })
    }

    /// Handles a datagram if it belongs to pairing, and returns whether it does.
    func receive(
        _ bytes: Span<UInt8>, from source: PeerAddress, at now: Instant, into outbox: inout Outbox
    ) -> Bool {
        guard PairingPacket.isKind(of: bytes) else { return false }
        var packet = [UInt8](repeating: 0, count: bytes.count)
        packet.overwrite(from: 0, with: bytes)
        let response = state.withLock { [packet] state in
            let isOnLink = state.subnets.contains { $0.reaches(source) }
            return state.inviter.receive(packet, from: source, isOnLink: isOnLink, at: now)
        }
        if let response, !outbox.isFull { outbox.append(response, to: source) }
        return true
    }

    /// Ends the offers that have expired, or whose codes the member list revokes.
    ///
    /// - Returns: A list to publish, if a code that nobody has seen is of no more use.
    func follow(_ members: @autoclosure () -> MemberList?, at now: Instant) -> MemberList? {
        guard hasOffers.load(ordering: .relaxed) else { return nil }
        let list = members()
        return state.withLock { state in
            state.inviter.expire(at: now)
            // A code that is not listed yet may be on its way.
            state.inviter.withdraw { id in
                guard let list else { return true }
                return list.code(id).map(list.isRevoked) ?? false
            }
            defer {
                hasOffers.store(!state.inviter.isEmpty || !state.hidden.isEmpty, ordering: .relaxed)
            }
            return Self.closingSpentCodes(of: list ?? MemberList(), &state)
        }
    }

    private static func closingSpentCodes(of list: MemberList, _ state: inout State) -> MemberList?
    {
        var closed: MemberList?
        let now = SystemClock.wallSeconds()
        for (id, wasUsed) in state.hidden {
            guard let end = state.inviter.end(ofOfferOf: id) else { continue }
            let isOpen = list.code(id).map { list.isOpen($0, at: now) } == true
            let isAdmitted = list.members.contains { $0.code == id && $0.sponsorship != nil }
            // A computer that has the code needs it until a member has admitted it.
            let isNeeded = isOpen && (wasUsed || end == .used) && !isAdmitted
            state.hidden[id] = isNeeded ? true : nil
            guard isOpen, !isNeeded else { continue }
            closed = closed ?? list
            closed?.update(code: id) { $0.expiresAt = now }
        }
        return closed
    }

    /// Carries out a request from the control socket, and returns its result.
    func answer(_ request: PairingRequest) throws(DataError) -> String {
        let full = DataError(
            "\(Limits.pairingOfferCount) short codes are open, which is the limit. Use or revoke "
                + "one, or wait until one expires.")
        switch request {
        case .check:
            guard state.withLock({ $0.inviter.hasRoom(at: SystemClock.now()) }) else { throw full }
            return ""
        case .find(let code):
            return state.withLock { $0.inviter.listedCode(of: code) }?.description ?? ""
        case .offer(let invitation):
            guard invitation.isHome, case .enrollment = invitation.kind,
                let id = invitation.delegation?.id
            else { throw DataError("Only a fleet from bored invite has short codes.") }
            let subnets = localSubnets()
            let isHidden =
                invitation.hints?.expiresAt ?? .max
                <= SystemClock.wallSeconds() + PairingSettings.hiddenCodeSeconds
            let code = state.withLock { state in
                state.subnets = subnets
                hasOffers.store(true, ordering: .relaxed)
                let code = state.inviter.offer(
                    invitation.encoded, listedAs: id, in: invitation.swarm.key,
                    seed: Bytes32(SystemEntropy.bytes(32)), at: SystemClock.now())
                if code != nil, isHidden { state.hidden[id] = false }
                return code
            }
            guard let code else { throw full }
            return code.description
        }
    }
}

/// A request about pairing on a node's control socket. The response is `{"pairing":RESULT}`.
enum PairingRequest: Hashable {
    /// Fails if the node can't open another offer.
    case check
    /// Opens an offer of a long code. The result is the short code.
    case offer(Invitation)
    /// The result is the ID of the long code behind one of this node's short codes, or else empty.
    case find(ShortCode)

    var line: String {
        switch self {
        case .check: "pair check"
        case .offer(let invitation): "pair offer " + invitation.text
        case .find(let code): "pair find \(code)"
        }
    }

    init?(_ words: [Substring]) {
        if words == ["pair", "check"] {
            self = .check
        } else if words.count == 3, words.starts(with: ["pair", "offer"]),
            let invitation = try? Invitation(in: String(words[2]))
        {
            self = .offer(invitation)
        } else if words.count == 3, words.starts(with: ["pair", "find"]),
            let code = ShortCode(in: String(words[2]))
        {
            self = .find(code)
        } else {
            return nil
        }
    }
}
