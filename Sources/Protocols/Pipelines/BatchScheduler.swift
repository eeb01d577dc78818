public import Primitives

/// Layers that steps have in common when they can run together.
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

/// Which requests decode at a stage, and which of them go through the chain side by side.
///
/// Where memory sets the pace, a step of several requests takes no longer than a step of one: the
/// weights are read once for all. Requests that come one after the other gain nothing of that. So
/// the first stage of a chain waits, once in a while, for those that are due, and lets them leave
/// together: a batch. They come back together, and every stage waits a moment for the rest of a
/// batch, so that it stays one.
///
/// As many batches as the chain has stages keep all stages at work; where more rows take no longer,
/// fewer batches bring as many tokens and read less.
public struct BatchScheduler: Sendable {
    /// Where a stage stands in the chain of its requests.
    public struct Place: Hashable, Sendable {
        public var isFirst: Bool
        /// Stages of a chain of such stages.
        public var stageCount: Int

        /// The place of a stage that runs `layers` of so many.
        public init(layers: LayerRange, of layerCount: Int) {
            isFirst = layers.lower == 0
            stageCount = (layerCount + layers.count - 1) / max(1, layers.count)
        }
    }

    /// What a stage does with the short steps that wait.
    public enum Plan: Hashable, Sendable {
        case wait(until: Instant)
        /// Runs so many of them at most, in the order in which they came.
        case run(limit: Int)
    }

    struct Member: Sendable {
        var group: StepGroup
        var rowCount: Int
        /// When its step came that waits here now.
        var cameAt: Instant?
        /// When its last step was done, and how long it was away after the one before.
        var leftAt: Instant?
        var away: Interval?
        /// What the batch took in which it left.
        var batchTime = Interval.zero
        /// The batch in which it left.
        var departure: UInt64 = 0
        /// Steps that came at once have a number in common: of its last step and the one before.
        var arrival: UInt64 = 0
        var earlierArrival: UInt64 = 0

        /// When its next step should come.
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

    // MARK: what happens

    /// A step waits from now on. One of more than `Limits.shortStepRowCount` rows is no decoding.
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

    /// A batch ran for so long that ended the steps of these requests.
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

    /// A batch of nothing but short steps took so long.
    public mutating func took(_ time: Interval, rowCount: Int, of group: StepGroup) {
        var known = times[group] ?? BatchTimes()
        known.add(rowCount: rowCount, time)
        if times[group] == nil, times.count >= Limits.batchGroupCount { times = OrderedTable() }
        times[group] = known
    }

    /// A request has ended here.
    public mutating func remove(_ id: RequestID) {
        members[id] = nil
        // What was learned of the last of them says nothing of the next.
        if members.isEmpty { hold = BatchDelay() }
    }

    /// All that waited was given up.
    public mutating func removeAll() {
        members = OrderedTable()
        hold = BatchDelay()
    }
}

/// What a stage does with the steps that wait.
extension BatchScheduler {
    /// What to do with the short steps of a group that wait, where nothing else does.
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

    /// How long the rest of a batch is waited for.
    func pause(_ group: StepGroup, rowCount: Int) -> Interval {
        let time = times[group]?.time(rowCount: rowCount) ?? .zero
        return min(
            max(time / PipelineSettings.batchPauseDivisor, PipelineSettings.batchPauseLowest),
            PipelineSettings.batchPauseHighest)
    }

    /// Whether it is on its way here. Once it is late by as long as it was away before, nobody
    /// counts on it.
    private func isExpected(_ member: Member, _ pause: Interval, at now: Instant) -> Bool {
        guard let due = member.dueAt, let away = member.away else { return false }
        return now <= due + away + pause
    }

    /// Whether it may come at any moment: it left the first stage with one that is here again, or
    /// its time has come there; or it came to a later one with it.
    private func isAtHand(
        _ member: Member, _ waiting: [Member], _ place: Place, at soon: Instant
    ) -> Bool {
        guard place.isFirst else {
            return waiting.contains { $0.leftAt != nil && $0.earlierArrival == member.arrival }
        }
        if let due = member.dueAt, due <= soon { return true }
        return waiting.contains { $0.leftAt != nil && $0.departure == member.departure }
    }

    /// When so many of those that are away should be here.
    private func moment(of count: Int, among away: [Member]) -> Instant? {
        let moments = away.compactMap(\.dueAt).sorted()
        return moments.count >= count ? moments[count - 1] : nil
    }

    private struct Shape {
        /// Requests of one batch.
        var size: ClosedRange<Int>
        /// How long the quickest takes to come round.
        var round: Interval
    }

    /// The fewest batches that bring as many tokens as any number would.
    ///
    /// A request comes round when all batches went through a stage, and not before it went through
    /// all stages and over the network.
    private func shape(_ members: [Member], _ group: StepGroup, _ place: Place) -> Shape {
        let rowCount = members.reduce(0) { $0 + $1.rowCount }
        let ways = members.map { ($0.away ?? .zero) - $0.batchTime * (place.stageCount - 1) }
        let rounds = (1...members.count).map { count -> [Interval] in
            let time = times[group]?.time(rowCount: (rowCount + count - 1) / count) ?? .zero
            return ways.map { max(time * count, time * place.stageCount + $0) }
        }
        // Tokens in a thousand seconds.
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

/// When the first stage holds steps back until others come: seldom, and more seldom where they did
/// not stay together afterwards.
struct BatchDelay: Sendable {
    private var until: Instant?
    /// Batches from one time to the next.
    private var restCount = PipelineSettings.holdRestLowestCount
    private var batchCount = PipelineSettings.holdRestLowestCount
    /// Those of them that were large enough without.
    private var keptCount = PipelineSettings.holdRestLowestCount
    /// Delays that may follow at once after one that helped. Later stages keep requests together
    /// only where they arrive together, and each delay teaches that to one more stage.
    private var againCount = 0

    /// Until when a batch that is too small waits for further steps, which are expected at
    /// `wanted`; nil where it doesn't wait. In a delay that follows at once they come later than
    /// expected, by the time that they waited for each other at a later stage.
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

    /// A batch begins.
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

/// How long batches of few rows take where nothing disturbs them, by their number of rows.
struct BatchTimes: Sendable {
    /// The lower edge of what was measured: a shorter time counts at once, and with every longer
    /// one it rises a little.
    private struct Edge: Sendable {
        var nanoseconds: UInt64
        var sampleCount = 1
        /// The batch that was measured last.
        var number: UInt64
    }

    private var edges: [Edge?] = Array(
        repeating: nil, count: Limits.shortStepRowCount + 1)
    private var batchNumber: UInt64 = 0

    /// A batch of so many rows ran. Longer ones than short steps are not remembered.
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

    /// What was measured often and not too long ago.
    private func known(_ rowCount: Int) -> UInt64? {
        guard let edge = current(rowCount),
            edge.sampleCount >= PipelineSettings.batchTimeSampleCount
        else { return nil }
        return edge.nanoseconds
    }

    /// What a batch of so many rows should take; nil where nothing is known.
    ///
    /// What lies between two known times is taken to lie on the line between them. More rows than
    /// are known count as free, and fewer as so much faster, so that both are tried; those that are
    /// never remembered take their share more.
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
