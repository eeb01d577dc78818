internal import Primitives

/// Learns, for each kind of exchange, how much each helper can compute in time, and whether sharing
/// is faster than computing alone. A kind is a class of similar sizes.
///
/// A helper's share grows while its results are there when the leader has done its own, and shrinks
/// otherwise. The speeds of computers and links thus need no model. A few exchanges run the other
/// way than the rest, so that both ways stay timed.
struct SharePlanner: Sendable {
    private struct Kind: Sendable {
        var key = -1
        var shares: [7 of Double]
        /// How many exchanges in a row each helper has been early.
        var streaks = [7 of Int](repeating: 0)
        /// The recent time per byte of weights in the way that is preferred.
        var time = 0.0
        /// The speed of sharing relative to computing alone. It starts out in favor of sharing,
        /// which costs little where it gains nothing, since the leader does not wait.
        var gain = 1.2
        /// The recent part of a shared exchange that helpers computed.
        var received = 0.0
        var trialCount = 0
        var count = 0
        var usedIn = 0
        /// The recent bytes of weights, by which kinds are weighted in the overall gain.
        var weight = 0.0
    }

    /// Trials recur after this many exchanges, and at first eight times as often unless the gain is
    /// clear.
    private static let period = 1_024
    /// The exchanges in a trial. A helper needs several to wake up and to regain its share.
    private static let (aloneCount, sharedCount) = (4, 32)
    private static let (leastShare, dormantCount) = (1.0 / 48, 32)
    private static let (growth, decay) = (0.03, 0.08)

    private var kinds: [Kind] = []
    private var current = 0
    private var count = 0
    private var helperCount = 0
    private var isTrial = false
    private let isForced: Bool

    init(isForced: Bool) {
        self.isForced = isForced
        kinds.reserveCapacity(Limits.exchangeKindCount)
    }

    mutating func reset(helperCount: Int) {
        kinds.removeAll(keepingCapacity: true)
        (self.helperCount, count) = (helperCount, 0)
    }

    /// The speed of all kinds that have been timed both ways, relative to computing alone.
    var gain: Double? {
        var (alone, shared) = (0.0, 0.0)
        for kind in kinds where kind.trialCount > 0 {
            let time = kind.time * kind.weight
            (alone, shared) = (alone + time * max(1, kind.gain), shared + time)
        }
        return shared > 0 ? alone / shared : nil
    }

    /// Starts an exchange, and returns whether it is to be shared.
    mutating func begin(weightByteCount: Int, inputByteCount: Int, cellCount: Int) -> Bool {
        // Sizes within about a quarter of each other agree in their three leading bits.
        func magnitude(_ value: Int) -> Int {
            let shift = max(0, Int.bitWidth - value.leadingZeroBitCount - 3)
            return shift << 3 | value >> shift
        }
        let key =
            magnitude(weightByteCount) << 20 | magnitude(inputByteCount) << 10
            | magnitude(cellCount)
        current = kinds.firstIndex { $0.key == key } ?? add(key)
        count += 1
        kinds[current].usedIn = count
        kinds[current].count += 1
        kinds[current].weight += Double(weightByteCount)
        if count % Self.period == 0 { for index in kinds.indices { kinds[index].weight /= 2 } }
        guard !isForced else { return true }
        let isSettled = kinds[current].trialCount > 0 && kinds[current].gain > 1.25
        let period = count < Self.period && !isSettled ? Self.period / 8 : Self.period
        let isPreferred = kinds[current].gain >= 1
        let trialCount = isPreferred ? Self.aloneCount : Self.sharedCount
        // Trials drift from one period to the next, so that each kind gets its turn.
        isTrial = (count + count / period) % period >= period - trialCount
        return isPreferred != isTrial
    }

    private mutating func add(_ key: Int) -> Int {
        let kind = Kind(key: key, shares: .init(repeating: 1 / Double(helperCount + 1)))
        guard kinds.count == Limits.exchangeKindCount else {
            kinds.append(kind)
            return kinds.count - 1
        }
        let oldest = kinds.indices.min { kinds[$0].usedIn < kinds[$1].usedIn } ?? 0
        kinds[oldest] = kind
        return oldest
    }

    /// A helper's share of the current exchange, in parts of `Share.whole`. One whose share has
    /// dwindled is only tried now and then, because its input would delay the others' on the link.
    func share(of helper: Int) -> Int {
        let share = kinds[current].shares[helper]
        let isTried = (kinds[current].count + 4 * helper) % Self.dormantCount == 0
        return share > Self.leastShare || isTried ? Int(share * Double(Share.whole)) : 0
    }

    /// Adjusts a helper's share to the part that was missing when the leader had done its own.
    mutating func note(missing: Double, of helper: Int, limit: Int) {
        let streak = missing > 0 ? 0 : min(8, kinds[current].streaks[helper] + 1)
        let factor = 1 + Self.growth * Double(streak) - Self.decay * missing
        let least = isForced ? 0.5 / Double(helperCount + 1) : Self.leastShare
        kinds[current].streaks[helper] = streak
        kinds[current].shares[helper] = min(
            max(kinds[current].shares[helper] * factor, least), Double(limit) / Double(Share.whole))
    }

    /// - Parameter received: The part of the exchange that helpers computed.
    mutating func end(timePerByte time: Double, received: Double) {
        var kind = kinds[current]
        if isForced || (kind.gain >= 1) != isTrial {
            kind.received += (received - kind.received) / 8
        }
        // The leader keeps a share, or it would take over everything before a result could come.
        let sum = (0..<helperCount).reduce(0) { $0 + kind.shares[$1] }
        for helper in 0..<helperCount where sum > 0.97 { kind.shares[helper] *= 0.97 / sum }
        if !isTrial {
            // A preempted exchange says little about the next.
            kind.time =
                kind.time == 0 ? time : kind.time + (min(time, 2 * kind.time) - kind.time) / 4
        } else if kind.time > 0, time > 0 {
            let wasPreferred = kind.gain >= 1
            // Sharing saves at most the helpers' part, and costs at least a little.
            let most = 0.99 / max(0.01, 1 - kind.received)
            let ratio = min(wasPreferred ? time / kind.time : kind.time / time, most)
            kind.trialCount += 1
            // The first measurement replaces only a guess.
            kind.gain += (ratio - kind.gain) * (kind.trialCount == 1 && ratio > 1 ? 1 : 0.25)
            if wasPreferred != (kind.gain >= 1) { kind.time = 0 }
        }
        kinds[current] = kind
    }
}
