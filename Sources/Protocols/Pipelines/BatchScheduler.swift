public import Primitives

/// A model and a range of its layers. A stage can batch the steps of requests that share both.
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
    /// What batching needs to know about a stage's position: whether it is first in its chains, and
    /// how long they are.
    public struct Place: Hashable, Sendable {
        public var isFirst: Bool
        /// How many stages a chain would have if each ran as many layers as this node's stage.
        public var stageCount: Int
        /// Whether the entries run their output heads on the cores that run this stage.
        public var sharesCores = false

        /// Estimates a stage's position in its chain from the `layers` that it runs out of the
        /// model's `layerCount`.
        public init(layers: LayerRange, of layerCount: Int) {
            isFirst = layers.lower == 0
            stageCount = (layerCount + layers.count - 1) / max(1, layers.count)
        }
    }

    /// The batch scheduler's decision for a stage's queued decoding steps: run them now, or wait
    /// for more.
    public enum Plan: Hashable, Sendable {
        case wait(until: Instant)
        /// The batch scheduler's decision to run at most `limit` queued decoding steps now, in
        /// arrival order.
        case run(limit: Int)
    }

    /// The timing history of one decoding request on a stage, from which the batch scheduler
    /// predicts its next step.
    struct Member: Sendable {
        var group: StepGroup
        var rowCount: Int
        /// When a request's queued decoding step arrived at this stage; nil if none is queued.
        var cameAt: Instant?
        /// When a request's previous step finished on this stage, and the latest gap between one
        /// step's finish and the next one's arrival.
        var leftAt: Instant?
        var away: Interval?
        /// How long the last batch that included a given request took to compute on this stage.
        var batchTime = Interval.zero
        /// The serial number of the last batch that included a given request on this stage.
        var departure: UInt64 = 0
        /// Which bursts a request's last two steps arrived in, for batching. Steps that reach a
        /// stage together share a number.
        var arrival: UInt64 = 0
        var earlierArrival: UInt64 = 0

        /// When a decoding request's next step is expected to reach this stage.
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

    /// Tells the batch scheduler that a request's step was queued. A step of more than
    /// `Limits.shortStepRowCount` tokens does not count as decoding.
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

    /// Tells the batch scheduler that a batch ran for `time` and finished the steps of these
    /// requests.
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

    /// Records how long a batch of only decoding steps took, to predict the time of later batches.
    public mutating func took(_ time: Interval, rowCount: Int, of group: StepGroup) {
        var known = times[group] ?? BatchTimes()
        known.add(rowCount: rowCount, time)
        if times[group] == nil, times.count >= Limits.batchGroupCount { times = OrderedTable() }
        times[group] = known
    }

    /// Removes a request that has ended on this stage from the batch scheduler.
    public mutating func remove(_ id: RequestID) {
        members[id] = nil
        // The delay statistics of past requests do not predict those of future ones.
        if members.isEmpty { hold = BatchDelay() }
    }

    /// Removes all requests from the batch scheduler after the stage's queue of steps was dropped.
    public mutating func removeAll() {
        members = OrderedTable()
        hold = BatchDelay()
    }
}

/// The batch scheduler's decisions on when a stage's queued decoding steps run.
extension BatchScheduler {
    /// Decides whether the queued decoding steps for one model and layer range run now or wait to
    /// form a larger batch. It applies when no other work is queued.
    public mutating func plan(_ group: StepGroup, _ place: Place, at now: Instant) -> Plan {
        let waiting = members.values.filter { $0.group == group && $0.cameAt != nil }
        guard let first = waiting.compactMap(\.cameAt).min() else { return .run(limit: .max) }
        let pause = pause(group, rowCount: waiting.reduce(0) { $0 + $1.rowCount })
        let away = members.values.filter { $0.group == group && isExpected($0, pause, at: now) }
        if place.sharesCores, place.stageCount == 1 {
            return planOneBatch(group, waiting: waiting, away: away, since: first, at: now)
        }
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

    /// Waits for the steps that are due within one batch's time. The cores are not idle meanwhile,
    /// because the entry is computing those steps on them.
    private func planOneBatch(
        _ group: StepGroup, waiting: [Member], away: [Member], since first: Instant, at now: Instant
    ) -> Plan {
        let rowCount = (waiting + away).reduce(0) { $0 + $1.rowCount }
        let time = times[group]?.time(rowCount: rowCount) ?? .zero
        let end = max(first, freeSince) + min(time, PipelineSettings.holdTime)
        let isDue = away.contains { $0.dueAt ?? .never <= end }
        return isDue && now < end ? .wait(until: end) : .run(limit: .max)
    }

    /// How long a stage waits for straggling decoding steps before it runs a batch without them.
    func pause(_ group: StepGroup, rowCount: Int) -> Interval {
        let time = times[group]?.time(rowCount: rowCount) ?? .zero
        return min(
            max(time / PipelineSettings.batchPauseDivisor, PipelineSettings.batchPauseLowest),
            PipelineSettings.batchPauseHighest)
    }

    /// Whether the batch scheduler still expects a request's next decoding step. It stops once the
    /// step is overdue by as long as the request's previous gap between steps.
    private func isExpected(_ member: Member, _ pause: Interval, at now: Instant) -> Bool {
        guard let due = member.dueAt, let away = member.away else { return false }
        return now <= due + away + pause
    }

    /// Whether a request's next decoding step is about to arrive, so that a batch should wait for
    /// it. Requests tend to travel around the chain together, so it is if the next step of a
    /// request that was batched with it is already queued. The first stage also expects a step at
    /// the time that the request's earlier round trips predict.
    private func isAtHand(
        _ member: Member, _ waiting: [Member], _ place: Place, at soon: Instant
    ) -> Bool {
        guard place.isFirst else {
            return waiting.contains { $0.leftAt != nil && $0.earlierArrival == member.arrival }
        }
        if let due = member.dueAt, due <= soon { return true }
        return waiting.contains { $0.leftAt != nil && $0.departure == member.departure }
    }

    /// When `count` of the decoding requests with no step queued on this stage should have sent
    /// one.
    private func moment(of count: Int, among away: [Member]) -> Instant? {
        let moments = away.compactMap(\.dueAt).sorted()
        return moments.count >= count ? moments[count - 1] : nil
    }

    /// The batch size that a stage aims for, given the requests that it is currently decoding.
    private struct Shape {
        /// The target number of decoding requests per batch on a stage.
        var size: ClosedRange<Int>
        /// The estimated time for a step of the fastest decoding request to travel through its
        /// whole chain.
        var round: Interval
    }

    /// Splits a stage's decoding requests into the fewest batches that come close to the best
    /// throughput.
    ///
    /// A request's round through the chain takes at least as long as one stage needs for all
    /// batches, and at least as long as one batch needs for all stages plus the network.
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
    /// How many batches the first stage must run between two deliberate delays that form a larger
    /// batch.
    private var restCount = PipelineSettings.holdRestLowestCount
    private var batchCount = PipelineSettings.holdRestLowestCount
    /// How many batches were large enough unaided since the first stage last delayed steps to form
    /// a larger one.
    private var keptCount = PipelineSettings.holdRestLowestCount
    /// How many more times the first stage may delay steps right after a delay that formed a larger
    /// batch. A later stage keeps requests together only if they arrived together before, so each
    /// delay extends the batch to one more stage.
    private var againCount = 0

    /// Returns until when an undersized batch waits for the decoding steps expected at `wanted`, or
    /// nil if it runs now. A follow-up delay lasts until `latest`, because the steps are late by
    /// the time that they spent waiting for each other at a later stage.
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

    /// Records that a batch starts and whether it reached its target size, which tells the
    /// scheduler whether delaying steps helps.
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

/// Estimates how long a stage needs for a small decoding batch of each token count, when nothing
/// else competes for the CPU.
struct BatchTimes: Sendable {
    /// The estimated compute time for one batch size, as the lower envelope of its samples: it
    /// drops to a shorter sample at once and rises slightly with each longer one.
    private struct Edge: Sendable {
        var nanoseconds: UInt64
        var sampleCount = 1
        /// The serial number of the last batch that updated the time estimate for one batch size.
        var number: UInt64
    }

    private var edges: [Edge?] = Array(
        repeating: nil, count: Limits.shortStepRowCount + 1)
    private var batchNumber: UInt64 = 0

    /// Adds a batch's measured compute time to the estimate for its token count. Batches with more
    /// tokens than a decoding step may have are ignored.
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

    /// The estimated compute time for a batch of this many tokens, if it rests on enough recent
    /// samples.
    private func known(_ rowCount: Int) -> UInt64? {
        guard let edge = current(rowCount),
            edge.sampleCount >= PipelineSettings.batchTimeSampleCount
        else { return nil }
        return edge.nanoseconds
    }

    /// The expected compute time of a batch of `rowCount` tokens; nil without any estimates.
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
