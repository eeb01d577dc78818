public import Primitives

/// A client's record of how reliable and how correct each peer has been. Only a fleet's gateways
/// share a part of it: their counts of passed checks.
///
/// It persists across runs, so its times are Unix timestamps in seconds.
public struct Reputation: Sendable {
    /// An observation of a peer's behavior in one request.
    public enum Conduct: Sendable {
        /// The peer's results for a request were confirmed by a second chain.
        case right
        /// The peer stopped responding in the middle of a request.
        case late
        /// The peer was part of a chain that produced a wrong result.
        case doubted
    }

    /// One peer's reputation: its streak of correct results, its fault count and any ban.
    private struct Standing: Sendable {
        /// The number of consecutive verified requests in which a peer's results were correct.
        var streak = 0
        var faultCount = 0
        var bannedUntil: UInt64 = 0
        var notedAt: UInt64 = 0
        /// Until when the peer has to pass this process's own checks. It is not saved.
        var doubtedUntil: UInt64 = 0
    }

    private static let version: UInt8 = 1
    static let countMaximum = 1_000
    private var standings = OrderedTable<NodeID, Standing>()

    public init() {}

    /// A peer's reputation at the given Unix time, with its streak of correct results and its fault
    /// count decayed by age.
    private func standing(of peer: NodeID, at seconds: UInt64) -> Standing {
        var standing = standings[peer] ?? Standing()
        let age = seconds - min(seconds, standing.notedAt)
        standing.streak >>= age / TrustSettings.streakHalfLifeSeconds
        standing.faultCount >>= age / TrustSettings.faultHalfLifeSeconds
        return standing
    }

    public mutating func note(_ conduct: Conduct, of peer: NodeID, at seconds: UInt64) {
        var standing = standing(of: peer, at: seconds)
        switch conduct {
        case .right:
            standing.streak = min(standing.streak + 1, Self.countMaximum)
            standing.faultCount /= 2
        case .late: standing.faultCount += 1
        case .doubted:
            (standing.streak, standing.faultCount) = (0, standing.faultCount + 4)
            standing.doubtedUntil = seconds + TrustSettings.banSeconds
        }
        standing.faultCount = min(standing.faultCount, Self.countMaximum)
        standing.notedAt = seconds
        keep(standing, of: peer)
    }

    /// Bans a peer to which a wrong result was traced. It counts as new afterward.
    public mutating func ban(
        _ peer: NodeID, for duration: UInt64 = TrustSettings.banSeconds, at seconds: UInt64
    ) {
        var standing = standing(of: peer, at: seconds)
        (standing.streak, standing.notedAt) = (0, seconds)
        standing.bannedUntil = max(standing.bannedUntil, seconds + duration)
        keep(standing, of: peer)
    }

    /// The counts of passed checks that have changed since a time, for another gateway.
    func passedChecks(since start: UInt64, at seconds: UInt64) -> [PassedChecks] {
        zip(standings.keys, standings.values).filter { $1.streak > 0 && $1.notedAt >= start }.map {
            PassedChecks(node: $0, count: $1.streak, age: seconds - min(seconds, $1.notedAt))
        }
    }

    /// Adopts another gateway's count if it is higher. Each then adds its own checks to those of
    /// the other.
    public mutating func pool(_ passed: PassedChecks, at seconds: UInt64) {
        var standing = standing(of: passed.node, at: seconds)
        let count = passed.count >> (passed.age / TrustSettings.streakHalfLifeSeconds)
        guard count > standing.streak, standing.doubtedUntil <= seconds else { return }
        standing.streak = count
        standing.notedAt = seconds - min(seconds, passed.age % TrustSettings.streakHalfLifeSeconds)
        keep(standing, of: passed.node)
    }

    private mutating func keep(_ standing: Standing, of peer: NodeID) {
        standings[peer] = standing
        guard standings.count > Limits.reputationCount else { return }
        let times = standings.values.map { max($0.notedAt, $0.bannedUntil) }
        if let oldest = times.indices.min(by: { times[$0] < times[$1] }) {
            standings.remove(standings.keys[oldest])
        }
    }

    public func isShunned(_ peer: NodeID, at seconds: UInt64) -> Bool {
        standings[peer]?.bannedUntil ?? 0 > seconds
    }

    public func isNew(_ peer: NodeID, at seconds: UInt64) -> Bool {
        standing(of: peer, at: seconds).streak < TrustSettings.probationCount
    }

    public func faultCount(of peer: NodeID, at seconds: UInt64) -> Int {
        standing(of: peer, at: seconds).faultCount
    }

    /// The probability, in parts per million, that a request involving this peer is verified on a
    /// second chain.
    public func checksPerMillion(of peer: NodeID, least: Int, at seconds: UInt64) -> Int {
        isNew(peer, at: seconds)
            ? 1_000_000 : max(least, 1_000_000 / standing(of: peer, at: seconds).streak)
    }

    // MARK: persistence

    /// Merges the peer reputations that another process recorded. The more recent record of a peer
    /// wins, but a ban is always kept.
    public mutating func merge(_ other: Reputation) {
        for (peer, theirs) in zip(other.standings.keys, other.standings.values) {
            let ours = standings[peer] ?? theirs
            var later = theirs.notedAt > ours.notedAt ? theirs : ours
            // Of two records from one second, the one with a new ban counts.
            if theirs.bannedUntil > ours.bannedUntil { later.streak = theirs.streak }
            later.bannedUntil = max(ours.bannedUntil, theirs.bannedUntil)
            later.doubtedUntil = ours.doubtedUntil
            keep(later, of: peer)
        }
    }

    /// Replaces what is known about a peer with what another record of reputations says about it.
    public mutating func copyStanding(of peer: NodeID, from other: Reputation) {
        if let standing = other.standings[peer] { keep(standing, of: peer) }
    }

    /// Lifts the bans that `acquittals` lists. A later ban of the same peer stays.
    public mutating func liftBans(in acquittals: Reputation) {
        for (peer, lifted) in zip(acquittals.standings.keys, acquittals.standings.values) {
            standings.update(peer) {
                if $0.bannedUntil <= lifted.bannedUntil { $0.bannedUntil = 0 }
            }
        }
    }

    public var encoded: [UInt8] {
        var writer = ByteWriter()
        writer.write(Self.version)
        writer.writeVarint(standings.count)
        for (peer, standing) in zip(standings.keys, standings.values) {
            writer.write(peer)
            writer.writeVarint(standing.streak)
            writer.writeVarint(standing.faultCount)
            writer.writeVarint(standing.bannedUntil)
            writer.writeVarint(standing.notedAt)
        }
        return writer.bytes
    }

    public init(decoding bytes: [UInt8]) throws(WireError) {
        var reader = ByteReader(bytes)
        guard try reader.readUInt8() == Self.version else { throw .invalid }
        for _ in 0..<(try reader.readCount(limit: Limits.reputationCount)) {
            let peer = try reader.read32(NodeID.self)
            standings[peer] = Standing(
                streak: try reader.readCount(limit: Self.countMaximum),
                faultCount: try reader.readCount(limit: Self.countMaximum),
                bannedUntil: try reader.readVarint(), notedAt: try reader.readVarint())
        }
        try reader.finish()
    }
}
