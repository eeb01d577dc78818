public import Primitives

/// A model and layer range. Steps of the same group can be batched.
public struct StepGroup: Hashable, Comparable, Sendable {
    public var model: Digest
    public var layers: LayerRange

    public init(model: Digest, layers: LayerRange) {
        self.model = model
        self.layers = layers
    }

    public static func < (left: StepGroup, right: StepGroup) -> Bool {
        left.model != right.model ? left.model < right.model : left.layers < right.layers
    }
}

/// Continuous batching for a stage: decides which decoding requests run together, and when.
///
/// Decoding is usually memory-bound, so a batch takes no longer than a single step: the weights are
/// read once for all requests. Requests that arrive one after another miss this gain. The first
/// stage of a chain therefore occasionally delays a step until other requests are due, and sends
/// them on as one batch. They come back together, and each stage waits briefly for stragglers so
/// that the batch stays intact.
///
/// One batch per stage keeps all stages busy. When extra tokens cost no time, fewer and larger
/// batches give the same throughput with less memory traffic.
public struct BatchScheduler: Sendable {
    /// A stage's position in the chains that it serves.
    public struct Place: Hashable, Sendable {
        public var isFirst: Bool
        /// The length of a chain made of stages of this size.
        public var stageCount: Int

        /// The position of a stage that runs `layers` out of `layerCount`.
        public init(layers: LayerRange, of layerCount: Int) {
            isFirst = layers.lower == 0
            stageCount = (layerCount + layers.count - 1) / max(1, layers.count)
        }
    }

    /// The scheduling decision for the queued short steps.
    public enum Plan: Hashable, Sendable {
        case wait(until: Instant)
        /// Run at most `limit` steps, in arrival order.
        case run(limit: Int)
    }

    /// The timing history of one decoding request.
    struct Member: Sendable {
        var group: StepGroup
        var rowCount: Int
        /// When the request's queued step arrived; nil if none is queued.
        var cameAt: Instant?
        /// When the previous step finished, and the latest gap between a finish and the next
        /// arrival.
        var leftAt: Instant?
        var away: Interval?
        /// The duration of the request's last batch.
        var batchTime = Interval.zero
        /// The number of the request's last batch.
        var departure: UInt64 = 0
        /// The arrival groups of the last two steps. Steps that arrive together share a number.
        var arrival: UInt64 = 0
        var earlierArrival: UInt64 = 0

        /// When the request's next step is expected.
        var dueAt: Instant? {
            guard cameAt == nil, let leftAt, let away else { return nil }
            return leftAt + away
        }
    }

    var members = OrderedTable<RequestID, Member>()
    var times = OrderedTable<StepGroup, BatchTimes>()
    private var departureCount: UInt64 = 0
    private var arrivalCount: UInt64 = 0
    private var lastArrivalAt = Instant.origin
    var freeSince = Instant.origin
    var hold = BatchDelay()

    public init() {}

    // MARK: inputs

    /// Records a queued step. A step of more than `Limits.shortStepRowCount` tokens does not count
    /// as decoding.
    public mutating func came(
        _ id: RequestID, rowCount: Int, group: StepGroup, at now: Instant
    ) {
        guard rowCount <= Limits.shortStepRowCount else { return members[id] = nil }
        var member = members[id] ?? Member(group: group, rowCount: rowCount)
        if let leftAt = member.leftAt { member.away = now.since(leftAt) }
        if now.since(lastArrivalAt) > pause(group, rowCount: rowCount) { arrivalCount += 1 }
        lastArrivalAt = now
        member.earlierArrival = member.arrival
        member.arrival = arrivalCount
        member.rowCount = rowCount
        member.cameAt = now
        members[id] = member
    }

    /// Records that a batch ran for `time` and finished the steps of these requests.
    public mutating func ran(_ ids: [RequestID], in time: Interval, at now: Instant) {
        freeSince = now
        departureCount += 1
        for id in ids {
            members.update(id) { member in
                member.cameAt = nil
                member.leftAt = now
                member.departure = departureCount
                member.batchTime = time
            }
        }
    }

    /// Records the duration of a batch that held only short steps.
    public mutating func took(_ time: Interval, rowCount: Int, of group: StepGroup) {
        var known = times[group] ?? BatchTimes()
        known.add(rowCount: rowCount, time)
        if times[group] == nil, times.count >= Limits.batchGroupCount { times = OrderedTable() }
        times[group] = known
    }

    /// Forgets a request that has ended on this stage.
    public mutating func remove(_ id: RequestID) {
        members[id] = nil
        // The delay statistics of past requests do not predict those of future ones.
        if members.isEmpty { hold = BatchDelay() }
    }

    /// Forgets all requests after the queue was dropped.
    public mutating func removeAll() {
        members = OrderedTable()
        hold = BatchDelay()
    }
}

/// Scheduling decisions.
extension BatchScheduler {
    /// Decides whether a group's queued short steps run or wait, when no other work is queued.
    public mutating func plan(_ group: StepGroup, _ place: Place, at now: Instant) -> Plan {
        let waiting = members.values.filter { $0.group == group && $0.cameAt != nil }
        guard let first = waiting.compactMap(\.cameAt).min() else { return .run(limit: .max) }
        let pause = pause(group, rowCount: waiting.reduce(0) { $0 + $1.rowCount })
        let away = members.values.filter { $0.group == group && isExpected($0, pause, at: now) }
        let wanted = place.isFirst ? shape(waiting + away, group, place) : nil
        let size = wanted?.size ?? 0...Int.max
        let end = max(first, freeSince) + pause
        if waiting.count < size.upperBound, now < end,
            away.contains(where: { isAtHand($0, waiting, place, at: now + pause) })
        {
            return .wait(until: end)
        }
        let isLarge = waiting.count >= size.lowerBound
        if let wanted, !isLarge, let due = moment(of: size.lowerBound - waiting.count, among: away)
        {
            let latest = now + min(wanted.round, PipelineSettings.holdTime)
            if let end = hold.end(
                due + pause, latest: latest, stageCount: place.stageCount, at: now)
            {
                return .wait(until: end)
            }
        }
        hold.begin(isLarge: isLarge)
        return .run(limit: size.upperBound)
    }

    /// How long to wait for the rest of a batch.
    func pause(_ group: StepGroup, rowCount: Int) -> Interval {
        let time = times[group]?.time(rowCount: rowCount) ?? .zero
        return min(
            max(time / PipelineSettings.batchPauseDivisor, PipelineSettings.batchPauseLowest),
            PipelineSettings.batchPauseHighest)
    }

    /// Whether a request's next step is still expected. It no longer is once it is late by as much
    /// as its previous absence.
    private func isExpected(_ member: Member, _ pause: Interval, at now: Instant) -> Bool {
        guard let due = member.dueAt, let away = member.away else { return false }
        return now <= due + away + pause
    }

    /// Whether a request's next step is imminent. At the first stage, it is if it is due or a
    /// request from its last batch has returned. At a later stage, it is if a request that arrived
    /// with it last time has returned.
    private func isAtHand(
        _ member: Member, _ waiting: [Member], _ place: Place, at soon: Instant
    ) -> Bool {
        guard place.isFirst else {
            return waiting.contains { $0.leftAt != nil && $0.earlierArrival == member.arrival }
        }
        if let due = member.dueAt, due <= soon { return true }
        return waiting.contains { $0.leftAt != nil && $0.departure == member.departure }
    }

    /// When `count` of the absent requests should have returned.
    private func moment(of count: Int, among away: [Member]) -> Instant? {
        let moments = away.compactMap(\.dueAt).sorted()
        return moments.count >= count ? moments[count - 1] : nil
    }

    /// The target batch size for the current set of requests.
    private struct Shape {
        /// The number of requests per batch.
        var size: ClosedRange<Int>
        /// The round-trip time of the fastest request.
        var round: Interval
    }

    /// Finds the fewest batches that come close to the best throughput.
    ///
    /// A request's round takes at least as long as one stage needs for all batches, and at least as
    /// long as one batch needs for all stages plus the network.
    private func shape(_ members: [Member], _ group: StepGroup, _ place: Place) -> Shape {
        let rowCount = members.reduce(0) { $0 + $1.rowCount }
        let ways = members.map { ($0.away ?? .zero) - $0.batchTime * (place.stageCount - 1) }
        let rounds = (1...members.count).map { count -> [Interval] in
            let time = times[group]?.time(rowCount: (rowCount + count - 1) / count) ?? .zero
            return ways.map { max(time * count, time * place.stageCount + $0) }
        }
        // In tokens per 1,000 seconds.
        let speeds = rounds.map { $0.reduce(0) { $0 + 1_000_000_000_000 / max(1, $1.nanoseconds) } }
        let most = speeds.max() ?? 0
        let index =
            speeds.firstIndex { $0 >= most - most / UInt64(PipelineSettings.freeRowDivisor) } ?? 0
        let count = index + 1
        return Shape(
            size: members.count / count...(members.count + count - 1) / count,
            round: rounds[index].min() ?? .zero)
    }
}

/// Decides when the first stage may delay steps to form a larger batch. Delays are rare, and back
/// off further when the batches that they form do not stay together.
struct BatchDelay: Sendable {
    private var until: Instant?
    /// The number of batches between two delays.
    private var restCount = PipelineSettings.holdRestLowestCount
    private var batchCount = PipelineSettings.holdRestLowestCount
    /// Batches since the last delay that were large enough without one.
    private var keptCount = PipelineSettings.holdRestLowestCount
    /// Delays that may immediately follow a successful one. A later stage keeps requests together
    /// only if they arrived together before, so each delay extends the batch to one more stage.
    private var againCount = 0

    /// Returns how long an undersized batch waits for steps expected at `wanted`, or nil if it runs
    /// now. A follow-up delay lasts until `latest`, because the steps are late by the time that
    /// they spent waiting for each other at a later stage.
    mutating func end(
        _ wanted: Instant, latest: Instant, stageCount: Int, at now: Instant
    ) -> Instant? {
        if let until { return until > now ? until : nil }
        guard latest > now else { return nil }
        if againCount > 0 {
            againCount -= 1
            until = latest
        } else {
            guard batchCount >= restCount, wanted > now, wanted <= latest else { return nil }
            restCount =
                keptCount * 2 >= batchCount
                ? PipelineSettings.holdRestLowestCount
                : min(restCount * 2, PipelineSettings.holdRestHighestCount)
            (batchCount, keptCount) = (0, 0)
            againCount = stageCount - 1
            until = wanted
        }
        return until
    }

    /// Records the start of a batch.
    mutating func begin(isLarge: Bool) {
        if until == nil {
            keptCount += isLarge ? 1 : 0
        } else if !isLarge {
            againCount = 0
        }
        until = nil
        batchCount += 1
    }
}

/// Estimates the undisturbed duration of small batches by their token count.
struct BatchTimes: Sendable {
    /// The lower envelope of the samples: it drops to a shorter sample at once and rises slightly
    /// with each longer one.
    private struct Edge: Sendable {
        var nanoseconds: UInt64
        var sampleCount = 1
        /// The number of the batch that gave the latest sample.
        var number: UInt64
    }

    private var edges: [Edge?] = Array(
        repeating: nil, count: Limits.shortStepRowCount + 1)
    private var batchNumber: UInt64 = 0

    /// Adds a sample. Batches larger than a short step are ignored.
    mutating func add(rowCount: Int, _ time: Interval) {
        guard edges.indices.contains(rowCount) else { return }
        batchNumber += 1
        var edge = Edge(nanoseconds: time.nanoseconds, number: batchNumber)
        if let earlier = current(rowCount) {
            let rise = earlier.nanoseconds / UInt64(PipelineSettings.batchTimeRiseDivisor)
            edge.nanoseconds = min(earlier.nanoseconds + rise, time.nanoseconds)
            edge.sampleCount = earlier.sampleCount + 1
        }
        edges[rowCount] = edge
    }

    private func current(_ rowCount: Int) -> Edge? {
        guard edges.indices.contains(rowCount), let edge = edges[rowCount],
            batchNumber - edge.number < PipelineSettings.batchTimeMemoryCount
        else { return nil }
        return edge
    }

    /// The estimate for this size, if it rests on enough recent samples.
    private func known(_ rowCount: Int) -> UInt64? {
        guard let edge = current(rowCount),
            edge.sampleCount >= PipelineSettings.batchTimeSampleCount
        else { return nil }
        return edge.nanoseconds
    }

    /// The expected duration of a batch of `rowCount` tokens; nil without any estimates.
    ///
    /// Sizes between two known sizes are interpolated. Outside that range the guess is optimistic,
    /// so that those sizes get tried: additional tokens are free, and fewer tokens are
    /// proportionally faster. Sizes too large to be sampled scale linearly.
    func time(rowCount: Int) -> Interval? {
        let most = edges.count - 1
        guard rowCount <= most else {
            return time(rowCount: most).map { $0 * rowCount / most }
        }
        if let time = known(rowCount) { return Interval(nanoseconds: time) }
        let below = (1..<max(1, rowCount)).last { known($0) != nil }
        let above = (rowCount + 1..<most + 1).first { known($0) != nil }
        switch (below, above) {
        case (let below?, let above?):
            let (low, high) = (known(below) ?? 0, known(above) ?? 0)
            guard high > low else { return Interval(nanoseconds: high) }
            let step = (high - low) / UInt64(above - below)
            return Interval(nanoseconds: low + step * UInt64(rowCount - below))
        case (let below?, nil): return known(below).map { Interval(nanoseconds: $0) }
        case (nil, let above?):
            return known(above).map { Interval(nanoseconds: $0) * rowCount / above }
        case (nil, nil): return nil
        }
    }
}
