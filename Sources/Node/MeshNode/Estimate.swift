/// A figure of a whole, estimated from a part of it.
public struct Estimate: Hashable, Sendable {
    public var value: Double
    /// The truth lies between these in 95 of 100 cases or more; both are the value where all were
    /// counted.
    public var low: Double
    public var high: Double
    /// Nodes that it rests on.
    public var sampleCount: Int

    public init(value: Double, low: Double, high: Double, sampleCount: Int) {
        self.value = value
        self.low = low
        self.high = high
        self.sampleCount = sampleCount
    }

    /// A whole that was counted.
    init(exactly value: Double, sampleCount: Int) {
        self.init(value: value, low: value, high: value, sampleCount: sampleCount)
    }

    /// Standard errors on either side. 1.96 would hold 95 percent of a normal variable, and no
    /// more than that on average; these are only nearly normal.
    static let normalWidth = 2.5

    /// The share of all that `count` of `sampleCount` stand for (Wilson 1927): sound also where
    /// none or all do.
    static func share(_ count: Int, of sampleCount: Int) -> Estimate? {
        guard sampleCount > 0 else { return nil }
        let size = Double(sampleCount)
        let share = Double(count) / size
        let square = normalWidth * normalWidth
        let middle = (share + square / (2 * size)) / (1 + square / size)
        let variance = share * (1 - share) / size + square / (4 * size * size)
        let width = normalWidth / (1 + square / size) * variance.squareRoot()
        return Estimate(
            value: share, low: count == 0 ? 0 : max(0, middle - width),
            high: count == sampleCount ? 1 : min(1, middle + width), sampleCount: sampleCount)
    }

    /// What all nodes have together, from what each node of a sample has and how many there are.
    static func total(_ parts: [Double], of nodeCount: Estimate) -> Estimate? {
        guard !parts.isEmpty else { return nil }
        let size = Double(parts.count)
        let mean = parts.reduce(0, +) / size
        let total = nodeCount.value * mean
        guard nodeCount.low < nodeCount.high, mean > 0 else {
            return Estimate(exactly: total, sampleCount: parts.count)
        }
        let spread = parts.reduce(0) { $0 + ($1 - mean) * ($1 - mean) } / max(size - 1, 1)
        // The relative errors of the number of nodes and of the mean, as if independent.
        let ofCount = (nodeCount.high - nodeCount.low) / (2 * normalWidth * nodeCount.value)
        let ofMean = spread.squareRoot() / (mean * size.squareRoot())
        let width = normalWidth * (ofCount * ofCount + ofMean * ofMean).squareRoot()
        // e^width: what few nodes have most of is spread more like a log-normal variable.
        var factor = 1 + width / 64
        for _ in 0..<6 { factor *= factor }
        return Estimate(
            value: total, low: total / factor, high: total * factor, sampleCount: parts.count)
    }
}

/// How many nodes there are, from how densely they lie around places chosen by chance.
///
/// Node ids are spread evenly. So the number of nodes, times the share of the key space that is no
/// farther from a place than its k-th nearest node, is a Gamma(k) variable.
struct KeySpaceDensity: Sendable {
    /// For each place, how far its nearest nodes are, as shares of the key space, nearest first;
    /// as many for each.
    private let distances: [[Double]]
    private let nearestCount: Int

    /// Nil without a place, or where one has no more nodes around it than the lookup found.
    init?(_ distances: [[Double]], nearestCount: Int) {
        guard !distances.isEmpty, distances.allSatisfy({ $0.count == nearestCount }) else {
            return nil
        }
        self.distances = distances
        self.nearestCount = nearestCount
    }

    /// The median over all places: ids that somebody placed closely beside a few of them don't move
    /// it.
    var nodeCount: Estimate {
        let farthest = distances.map { $0[nearestCount - 1] }.sorted()
        let middle = farthest.count / 2
        let median =
            farthest.count % 2 == 1
            ? farthest[middle] : (farthest[middle - 1] + farthest[middle]) / 2
        // The median of n normal variables has an error of 1.2533 / sqrt(n).
        let width = Estimate.normalWidth * 1.2533 / Double(farthest.count).squareRoot()
        return Estimate(
            value: quantile(0) / median, low: max(0, quantile(-width)) / median,
            high: quantile(width) / median, sampleCount: farthest.count * nearestCount)
    }

    /// A quantile of Gamma(k), for that of a normal variable (Wilson and Hilferty 1931).
    private func quantile(_ normal: Double) -> Double {
        let shape = Double(nearestCount)
        let root = 1 - 1 / (9 * shape) + normal / (3 * shape.squareRoot())
        return shape * root * root * root
    }

    /// Nodes that a zone is to have: so few that nearly every zone is seen as a whole.
    private static let nodesPerZone = 6.0

    /// The same from a census: every node counts that lies in a zone of a fixed size around one of
    /// the places. Ids placed closely beside some of them do move this.
    var zoneNodeCount: Estimate {
        let size = Self.nodesPerZone / nodeCount.value
        var count = 0.0
        for place in distances {
            if place[nearestCount - 1] > size {
                count += Double(place.count { $0 <= size })
            } else {
                // More than the lookup saw: as many as lie there at this density.
                count += Double(nearestCount - 1) * size / max(place[nearestCount - 1], 1e-300)
            }
        }
        let whole = Double(distances.count) * size
        let width = Estimate.normalWidth * (count + 1).squareRoot()
        return Estimate(
            value: count / whole, low: max(0, count + 2 - width) / whole,
            high: (count + 2 + width) / whole, sampleCount: Int(min(count, 1e9)))
    }

    /// Whether the two differ by more than three standard errors of their ratio. Both come from the
    /// same places, so that it varies less than either: by 0.4 / sqrt(places) at most, as
    /// simulated.
    var isDisputed: Bool {
        let error = 0.4 / Double(distances.count).squareRoot()
        let ratio = zoneNodeCount.value / nodeCount.value
        return max(ratio, 1 / max(ratio, 1e-9)) > 1 + 3 * error
    }
}
