import Identity
public import Primitives

/// The finding that a node has signed a wrong result. Its times are Unix seconds.
public struct Conviction: Hashable, Sendable {
    /// How far this computer has verified a conviction. A later case replaces an earlier one.
    public enum Status: UInt8, Sendable {
        /// A gateway has reported it, and the proof is not here.
        case reported
        /// The proof is here, and has yet to be recomputed.
        case accused
        case proven
        /// The node's result was right, or the proof is not valid.
        case refuted
    }

    public var node: NodeID
    /// The fleet member that is paid for the node's work.
    public var member: NodeID
    /// The hash of the evidence, or nil if the node has signed none.
    public var proof: Digest?
    /// When the wrong result was found, according to whoever found it.
    public var seconds: UInt64
    /// The member from which this computer has heard of it, or nil if its own check found it.
    public var accuser: NodeID?
    public var status: Status
    /// When it got its status on this computer.
    public var notedAt: UInt64

    public init(
        of node: NodeID, member: NodeID? = nil, proof: Digest?, status: Status, at seconds: UInt64
    ) {
        (self.node, self.member, self.proof, self.status) = (node, member ?? node, proof, status)
        (self.seconds, notedAt) = (seconds, seconds)
    }

    /// Reads what one gateway tells another. The caller sets `accuser`.
    public init(reportedIn reader: inout ByteReader, at now: UInt64) throws(WireError) {
        self.init(
            of: try reader.read32(NodeID.self), member: try reader.read32(NodeID.self),
            proof: try reader.read32(Digest.self), status: .reported, at: now)
        seconds = min(now, try reader.readVarint())
    }

    public func writeReport(into writer: inout ByteWriter) {
        writer.write(node)
        writer.write(member)
        writer.write(proof ?? Digest(.zero))
        writer.writeVarint(seconds)
    }

    /// Whether both are findings of one fault, as far as their times can tell.
    fileprivate func isOfSameFault(as other: Conviction) -> Bool {
        max(seconds, other.seconds) - min(seconds, other.seconds) < TrustSettings.repairSeconds
    }
}

/// The convictions that a computer knows of. Copies merge, so that processes can share a file.
public struct Convictions: Sendable {
    private static let version: UInt8 = 1
    /// The time by which the record of a result can lag behind the result.
    private static let lagSeconds: UInt64 = 60

    private var byNode = OrderedTable<NodeID, [Conviction]>()
    /// Grows with every change.
    public private(set) var revision = 0

    public init() {}

    public var isEmpty: Bool { byNode.isEmpty }
    public var all: [Conviction] { byNode.values.flatMap(\.self) }

    /// Each node's latest conviction that has not been refuted, preferring a proven one to later
    /// findings of the same fault.
    public var standing: [Conviction] {
        byNode.values.compactMap { own in
            let open = own.filter { $0.status != .refuted }
            let last = open.max { $0.seconds < $1.seconds }
            return open.last { $0.status == .proven && last?.isOfSameFault(as: $0) == true } ?? last
        }
    }

    /// The convictions whose proofs this computer has verified and keeps: each node's latest.
    public var provable: [Conviction] {
        byNode.values.compactMap { $0.last { $0.status == .proven && $0.proof != nil } }
    }

    public func conviction(of node: NodeID, by proof: Digest) -> Conviction? {
        byNode[node]?.first { $0.proof == proof }
    }

    /// Adds a conviction, or advances its status. Returns whether that changed anything.
    @discardableResult
    public mutating func add(_ new: Conviction) -> Bool {
        var own = byNode[new.node] ?? []
        let index = own.firstIndex {
            $0.proof == new.proof && (new.proof != nil || $0.seconds == new.seconds)
        }
        if let index {
            guard own[index].status.rawValue < new.status.rawValue else { return false }
            (own[index].status, own[index].notedAt) = (new.status, new.notedAt)
        } else {
            own.append(new)
        }
        // A ban precedes its evidence, and falls with it.
        for index in own.indices
        where new.status == .refuted && new.accuser == nil && own[index].proof == nil
            && own[index].isOfSameFault(as: new)
        {
            own[index].status = .refuted
        }
        own.sort { ($0.notedAt, $0.seconds) < ($1.notedAt, $1.seconds) }
        if own.count > Limits.convictionCountPerNode {
            // Hearsay must not displace what is proven.
            let dropped = own.remove(at: own.firstIndex { $0.status != .proven } ?? 0)
            if dropped == new { return false }
        }
        byNode[new.node] = own
        if byNode.count > Limits.reputationCount {
            let ranks = byNode.values.map { $0.last { $0.status == .proven }?.notedAt ?? 0 }
            let oldest = byNode.keys[ranks.indices.min { ranks[$0] < ranks[$1] } ?? 0]
            byNode.remove(oldest)
            if oldest == new.node { return false }
        }
        revision += 1
        return true
    }

    /// Adds another process's convictions, and returns those that were news.
    @discardableResult
    public mutating func merge(_ other: Convictions) -> [Conviction] {
        other.all.filter { add($0) }
    }

    // MARK: consequences

    /// How long a proven conviction bans its node. A fleet's node gets the time to repair itself,
    /// unless it has had that within the week.
    public func banSeconds(for conviction: Conviction, isInFleet: Bool) -> UInt64 {
        let isRepeated = (byNode[conviction.node] ?? []).contains {
            $0.status == .proven && !$0.isOfSameFault(as: conviction)
                && $0.seconds + TrustSettings.banSeconds > conviction.seconds
        }
        return isInFleet && !isRepeated ? TrustSettings.repairSeconds : TrustSettings.banSeconds
    }

    /// Whether a node has had a conviction with this status within the last week.
    public func has(_ status: Conviction.Status, _ node: NodeID, at now: UInt64) -> Bool {
        byNode[node]?.contains { $0.status == status && $0.isRecent(at: now) } ?? false
    }

    /// Whether a result has to be computed again: a node computed it unchecked, and was then
    /// convicted, or disputed by this computer's own check without a verdict.
    public func recalls(_ result: Authorship) -> Bool {
        result.unchecked.contains { recalls(resultOf: $0, at: result.seconds) }
    }

    public func recalls(resultOf node: NodeID, at seconds: UInt64) -> Bool {
        (byNode[node] ?? []).contains {
            switch $0.status {
            case .proven: seconds <= $0.notedAt + Self.lagSeconds
            case .accused: $0.accuser == nil && seconds <= $0.notedAt
            case .reported, .refuted: false
            }
        }
    }

    /// Whether the proof of a reported conviction is worth fetching. It is not if the fault is
    /// known, or if its accuser has been wrong or has too many proofs waiting.
    public func wantsProof(of report: Conviction, at now: UInt64) -> Bool {
        let isKnown = (byNode[report.node] ?? []).contains {
            $0.proof == report.proof
                ? $0.status != .reported
                : $0.status == .proven && report.seconds < $0.seconds + TrustSettings.repairSeconds
        }
        guard !isKnown else { return false }
        let earlier = all.filter { $0.accuser == report.accuser && $0.isRecent(at: now) }
        return !earlier.contains { $0.status == .refuted }
            && earlier.count { $0.status == .accused } < Limits.accusationCount
    }

    // MARK: persistence

    public var encoded: [UInt8] {
        var (writer, all) = (ByteWriter(), all)
        writer.write(Self.version)
        writer.writeVarint(all.count)
        for conviction in all {
            conviction.writeReport(into: &writer)
            writer.write(conviction.accuser ?? NodeID(.zero))
            writer.write(conviction.status.rawValue)
            writer.writeVarint(conviction.notedAt)
        }
        return writer.bytes + Digest.of(writer.bytes, for: .blob).bytes
    }

    public init(decoding bytes: [UInt8]) throws(WireError) {
        let body = Array(bytes.dropLast(32))
        var reader = ByteReader(body)
        guard Digest.of(body, for: .blob).bytes.elementsEqual(bytes.suffix(32)),
            try reader.readUInt8() == Self.version
        else { throw .invalid }
        let limit = Limits.reputationCount * Limits.convictionCountPerNode
        for _ in 0..<(try reader.readCount(limit: limit)) {
            var conviction = try Conviction(reportedIn: &reader, at: 1 << 40)
            let accuser = try reader.read32(NodeID.self)
            guard let status = Conviction.Status(rawValue: try reader.readUInt8()) else {
                throw .invalid
            }
            if conviction.proof == Digest(.zero) { conviction.proof = nil }
            conviction.accuser = accuser == NodeID(.zero) ? nil : accuser
            conviction.status = status
            conviction.notedAt = UInt64(try reader.readCount(limit: 1 << 40))
            add(conviction)
        }
        try reader.finish()
    }
}

extension Conviction {
    fileprivate func isRecent(at now: UInt64) -> Bool { notedAt + TrustSettings.banSeconds > now }
}

extension Limits {
    /// The most convictions that a computer remembers of one node.
    static let convictionCountPerNode = 8
    /// The most proofs from one gateway that wait to be verified.
    static let accusationCount = 64
}
