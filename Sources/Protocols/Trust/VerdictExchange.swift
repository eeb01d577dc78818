internal import Identity
public import Primitives

/// Exchanges convictions, their proofs and counts of passed checks with a fleet's other gateways
/// and its administrators. See "Verdicts" in Protocol.md.
///
/// Each side pulls from the other. Nothing here believes a conviction: a proof that has arrived
/// goes to the driver, which recomputes it.
public struct VerdictExchange: Sendable {
    public enum Event: Sendable {
        case send(OutgoingMessage)
        /// Look up the gateways in the DHT, and call `searchEnded`.
        case search
        /// Publish this gateway in the DHT.
        case announce
        /// Read a part of a proof, and call `proofRead`.
        case readProof(ProofRequest)
        case proofArrived(Conviction, [UInt8])
        case counted([PassedChecks])
    }

    public struct ProofRequest: Sendable {
        public let node: NodeID
        public let offset: Int
        fileprivate let proof: Digest
        fileprivate let asker: NodeID
    }

    /// What this node knows about the sender of a message.
    public struct Sender: Sendable {
        let id: NodeID
        let member: NodeID
        let isGateway: Bool

        public init(_ id: NodeID, member: NodeID, isGateway: Bool) {
            (self.id, self.member, self.isGateway) = (id, member, isGateway)
        }
    }

    /// A client that is, or according to the DHT may be, a gateway or an administrator.
    private struct Peer: Sendable {
        var isAdministrator = false
        var nextAsk: Instant
        var unansweredCount = 0
        /// When it last answered, and when it last did so in full.
        var answeredAt: Instant?
        var refreshedAt = Instant.origin
    }

    private struct Download: Sendable {
        let report: Conviction
        let source: NodeID
        var bytes: [UInt8] = []
        var deadline = Instant.never
    }

    /// How long an announcement lasts. It is repeated in less than half that time.
    public static let announcementSeconds: UInt32 = 300
    private static let times = (
        ask: Interval.seconds(10), refresh: Interval.minutes(10), announce: Interval.minutes(2),
        part: Interval.seconds(30), search: Interval.seconds(1)...Interval.minutes(1)
    )
    private static let limits = (peerCount: 512, unansweredCount: 3, downloadCount: 256)

    private var permit: [UInt8] = []
    /// Whether this node takes part, as a gateway or an administrator.
    public private(set) var isActive = false
    private var peers = OrderedTable<NodeID, Peer>()
    /// The proofs to fetch. Only the first is under way.
    private var downloads: [Download] = []
    private var searches = Backoff(Self.times.search)
    private var (nextSearch, nextAnnouncement) = (Instant.never, Instant.never)
    private var hasSearched = false
    private var events: [Event] = []
    /// When a peer last asked this node for anything.
    public private(set) var askedAt = Instant.origin

    public init() {}

    public var hasEvents: Bool { !events.isEmpty }
    public var isDownloading: Bool { !downloads.isEmpty }
    /// Whether the DHT has been asked, and every gateway in it has answered.
    public var hasHeardAll: Bool { hasSearched && peers.values.allSatisfy { $0.answeredAt != nil } }

    public mutating func takeEvents() -> [Event] { exchange(&events, with: []) }

    /// Starts or stops taking part as a gateway. Only a server announces itself.
    public mutating func setGateway(_ isGateway: Bool, isServer: Bool, at now: Instant) {
        guard permit.isEmpty, exchange(&isActive, with: isGateway) != isGateway else { return }
        (peers, downloads) = (OrderedTable(), [])
        searches.reset()
        nextSearch = isGateway ? now : .never
        nextAnnouncement = isGateway && isServer ? now : .never
    }

    /// Starts taking part as an administrator.
    public mutating func begin(permit: [UInt8], at now: Instant) {
        (self.permit, isActive, nextSearch) = (permit, true, now)
    }

    /// Takes the clients that the DHT lists as gateways, which anyone can claim to be.
    public mutating func searchEnded(finding found: [NodeID], at now: Instant) {
        hasSearched = true
        for id in found where isActive { meet(id, at: now) }
    }

    private mutating func meet(_ id: NodeID, at now: Instant) {
        guard !peers.contains(id), peers.count < Self.limits.peerCount else { return }
        peers[id] = Peer(nextAsk: now)
    }

    // MARK: time

    public var nextDeadline: Instant {
        guard isActive else { return .never }
        let own = min(nextSearch, nextAnnouncement, downloads.first?.deadline ?? .never)
        return peers.values.reduce(own) { min($0, $1.nextAsk) }
    }

    public mutating func fire(at now: Instant) {
        if nextAnnouncement <= now {
            nextAnnouncement = now + Self.times.announce
            events.append(.announce)
        }
        if nextSearch <= now {
            nextSearch = now + searches.next()
            events.append(.search)
        }
        peers.removeAll { $1.nextAsk <= now && $1.unansweredCount >= Self.limits.unansweredCount }
        for (id, peer) in zip(peers.keys, peers.values) where peer.nextAsk <= now {
            var age = UInt64(UInt32.max)
            if let last = peer.answeredAt, now.since(peer.refreshedAt) < Self.times.refresh {
                age = UInt64((now.since(last) + Self.times.ask).seconds)
            }
            peers.update(id) {
                ($0.nextAsk, $0.unansweredCount) = (now + Self.times.ask, $0.unansweredCount + 1)
                if age == UInt32.max { $0.refreshedAt = now }
            }
            send(.askVerdicts(age: age, permit: permit), to: id)
        }
        if downloads.first?.deadline ?? .never <= now { endDownload(at: now) }
    }

    // MARK: messages

    /// Handles a message, unless its sender is neither a gateway nor an administrator.
    ///
    /// - Parameter admits: Returns whether a permit is an administrator's, and for this sender.
    public mutating func receive(
        _ bytes: [UInt8], from sender: Sender, admits: ([UInt8]) -> Bool,
        _ known: (convictions: Convictions, reputation: Reputation, seconds: UInt64),
        at now: Instant
    ) {
        guard isActive, let message = try? VerdictMessage(decoding: bytes, at: known.seconds)
        else { return }
        if case .askVerdicts(_, let permit) = message,
            sender.isGateway || !permit.isEmpty && admits(permit)
        {
            meet(sender.id, at: now)
            peers.update(sender.id) { $0.isAdministrator = !sender.isGateway }
        }
        guard sender.isGateway || peers[sender.id]?.isAdministrator == true else { return }
        switch message {
        case .askVerdicts(let age, _):
            askedAt = now
            let since = known.seconds - min(known.seconds, age)
            let counts = known.reputation.passedChecks(since: since, at: known.seconds)
            let convictions = known.convictions.provable.filter { $0.notedAt >= since }
            send(.verdicts(convictions, counts), to: sender.id)
        case .verdicts(let reports, let counts):
            guard peers[sender.id]?.unansweredCount ?? 0 > 0 else { return }
            peers.update(sender.id) { ($0.unansweredCount, $0.answeredAt) = (0, now) }
            events.append(.counted(counts))
            for var report in reports where downloads.count < Self.limits.downloadCount {
                report.accuser = sender.member
                // An administrator needs old convictions too, for the statement.
                guard !permit.isEmpty || report.seconds + TrustSettings.banSeconds > known.seconds,
                    !downloads.contains(where: { $0.report.node == report.node }),
                    known.convictions.wantsProof(of: report, at: known.seconds)
                else { continue }
                downloads.append(Download(report: report, source: sender.id))
                if downloads.count == 1 { askForPart(at: now) }
            }
        case .askProof(let node, let proof, let offset):
            askedAt = now
            let request = ProofRequest(node: node, offset: offset, proof: proof, asker: sender.id)
            guard known.convictions.conviction(of: node, by: proof)?.status == .proven else {
                return proofRead(request, byteCount: 0, bytes: [])
            }
            events.append(.readProof(request))
        case .proofPart(let proof, let byteCount, let offset, let part):
            guard downloads.first?.source == sender.id, downloads[0].report.proof == proof,
                downloads[0].bytes.count == offset
            else { return }
            take(part, of: byteCount, at: now)
        }
    }

    /// Sends a part of a proof of so many bytes.
    public mutating func proofRead(_ request: ProofRequest, byteCount: Int, bytes: [UInt8]) {
        let isSent = byteCount <= Limits.proofByteCount
        send(
            .proofPart(
                proof: request.proof, byteCount: isSent ? byteCount : 0, offset: request.offset,
                bytes: isSent ? bytes : []), to: request.asker)
    }

    private mutating func take(_ part: [UInt8], of byteCount: Int, at now: Instant) {
        downloads[0].bytes += part
        // Only full parts, or a sender could keep all other proofs waiting.
        if part.count == Limits.proofPartByteCount, downloads[0].bytes.count < byteCount {
            return askForPart(at: now)
        }
        if Digest.of(downloads[0].bytes, for: .blob) == downloads[0].report.proof {
            events.append(.proofArrived(downloads[0].report, downloads[0].bytes))
        }
        endDownload(at: now)
    }

    /// Goes on to the next proof. One that has failed is offered again with the next full answer.
    private mutating func endDownload(at now: Instant) {
        downloads.removeFirst()
        askForPart(at: now)
    }

    private mutating func askForPart(at now: Instant) {
        guard let next = downloads.first, let proof = next.report.proof else { return }
        downloads[0].deadline = now + Self.times.part
        let offset = next.bytes.count
        send(.askProof(node: next.report.node, proof: proof, offset: offset), to: next.source)
    }

    private mutating func send(_ message: VerdictMessage, to peer: NodeID) {
        events.append(.send(OutgoingMessage(to: peer, priority: .bulk, bytes: message.encoded)))
    }
}
