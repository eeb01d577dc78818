public import Primitives

/// Paces the downloads with which a node becomes a helper. Uploading takes CPU time from the leader
/// and so slows its responses. The weights therefore come in batches: one after the other while no
/// leader asks for them, which it does only while it has work, and otherwise far apart.
public struct HelperDownloads: Sendable {
    /// The size of a batch, unless a single piece is larger. It takes a second on a gigabit link.
    public static let batchByteCount: UInt64 = 128 << 20
    /// The time from the start of a batch of that size to the next, while leaders have work.
    private static let busyInterval = Interval.seconds(30)
    private static let quietTime = GroupSettings.reviewInterval + .seconds(1)
    private static let pollInterval = Interval.milliseconds(100)

    /// The weights that leaders have asked for, and when each is given up for lack of progress.
    private var wanted: [(weights: GroupWeights, end: Instant)] = []
    /// The models that were deleted here, the latest last.
    private var deleted: [Digest] = []
    private var quietAt = Instant.origin
    private var overdueAt = Instant.origin
    private var pollAt = Instant.origin

    public init() {}

    /// Notes that a leader has asked for help with weights that this node lacks.
    public mutating func want(_ weights: GroupWeights, at now: Instant) {
        quietAt = now + Self.quietTime
        wantNow(weights, at: now)
    }

    /// Notes that a client's tasks need weights that this node lacks. Nobody waits for a response,
    /// so they don't slow the downloads.
    public mutating func wantNow(_ weights: GroupWeights, at now: Instant) {
        remove(weights)
        guard wanted.count < Limits.groupLeaderCount else { return }
        wanted.append((weights, now + GroupSettings.leaseTime))
    }

    public mutating func remove(_ weights: GroupWeights) {
        wanted.removeAll { $0.weights == weights }
    }

    /// Notes that the user has deleted a model, which a leader's next request must not undo.
    public mutating func forgo(_ model: Digest) {
        wanted.removeAll { $0.weights.model == model }
        deleted = deleted.filter { $0 != model }.suffix(Limits.forgoneModelCount - 1) + [model]
    }

    public func isForgone(_ model: Digest) -> Bool { deleted.contains(model) }

    public var nextDeadline: Instant {
        wanted.isEmpty ? .never : max(pollAt, min(quietAt, overdueAt))
    }

    /// The weights of which a batch may start now, unless one is still on its way.
    public mutating func takeDue(at now: Instant) -> [GroupWeights] {
        guard nextDeadline <= now else { return [] }
        pollAt = now + Self.pollInterval
        wanted.removeAll { $0.end <= now }
        return wanted.map(\.weights)
    }

    public mutating func batchStarted(byteCount: UInt64, at now: Instant) {
        let size = Double(byteCount) / Double(Self.batchByteCount)
        overdueAt = now + .microseconds(Int(size * Double(Self.busyInterval.microseconds)))
        for index in wanted.indices { wanted[index].end = now + GroupSettings.leaseTime }
    }
}
