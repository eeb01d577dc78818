/// An estimate for a whole swarm from a sample, with its confidence interval.
public struct Estimate: Hashable, Sendable {
    public var value: Double
    /// The bounds of an estimate's confidence interval of at least 95%. Both equal the estimate if
    /// all nodes were counted.
    public var low: Double
    public var high: Double
    /// The number of sampled nodes on which an estimate for a whole swarm is based.
    public var sampleCount: Int

    public init(value: Double, low: Double, high: Double, sampleCount: Int) {
        self.value = value
        self.low = low
        self.high = high
        self.sampleCount = sampleCount
    }

    /// Creates a figure without sampling error, for a swarm in which all nodes were counted.
    init(exactly value: Double, sampleCount: Int) {
        self.init(value: value, low: value, high: value, sampleCount: sampleCount)
    }

    /// The half-width of a confidence interval in standard errors. The usual 1.96 gives only 95% on
    /// average for a normal variable, and the estimates for a swarm are only approximately normal.
    static let normalWidth = 2.5

    /// Estimates a proportion with the Wilson (1927) score interval, which also holds at 0 and 1.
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

    /// Estimates the sum of a quantity over a whole swarm, from its values at sampled nodes and the
    /// estimated node count.
    static func total(_ parts: [Double], of nodeCount: Estimate) -> Estimate? {
        guard !parts.isEmpty else { return nil }
        let size = Double(parts.count)
        let mean = parts.reduce(0, +) / size
        let total = nodeCount.value * mean
        guard nodeCount.low < nodeCount.high, mean > 0 else {
            return Estimate(exactly: total, sampleCount: parts.count)
        }
        let spread = parts.reduce(0) { $0 + ($1 - mean) * ($1 - mean) } / max(size - 1, 1)
        // Combine the relative errors of the node count and the mean as if they were independent.
        let ofCount = (nodeCount.high - nodeCount.low) / (2 * normalWidth * nodeCount.value)
        let ofMean = spread.squareRoot() / (mean * size.squareRoot())
        let width = normalWidth * (ofCount * ofCount + ofMean * ofMean).squareRoot()
        // Approximate e^width, because a quantity dominated by a few nodes is closer to log-normal.
        var factor = 1 + width / 64
        for _ in 0..<6 { factor *= factor }
        return Estimate(
            value: total, low: total / factor, high: total * factor, sampleCount: parts.count)
    }
}

/// Estimates the node count from the density of node IDs around random points in the key space.
///
/// Node IDs are uniformly distributed. The node count, times the fraction of the key space that is
/// no farther from a point than its k-th nearest node, is therefore a Gamma(k) variable.
struct KeySpaceDensity: Sendable {
    /// For each sampled point in the DHT key space, the distances of its nearest nodes in ascending
    /// order, as fractions of the key space.
    private let distances: [[Double]]
    private let nearestCount: Int

    /// Creates an estimator of a swarm's size from the distances between sampled DHT keys and their
    /// nearest nodes. Fails if there are no keys, or if one doesn't have exactly `nearestCount`
    /// distances.
    init?(_ distances: [[Double]], nearestCount: Int) {
        guard !distances.isEmpty, distances.allSatisfy({ $0.count == nearestCount }) else {
            return nil
        }
        self.distances = distances
        self.nearestCount = nearestCount
    }

    /// The swarm's node count, estimated from the median ID density over all sampled DHT keys. The
    /// median resists IDs crafted to be near a few of those keys.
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

    /// Converts a normal quantile to the Gamma(k) quantile (Wilson and Hilferty 1931).
    private func quantile(_ normal: Double) -> Double {
        let shape = Double(nearestCount)
        let root = 1 - 1 / (9 * shape) + normal / (3 * shape.squareRoot())
        return shape * root * root * root
    }

    /// The expected number of nodes in the zone that is counted around each sampled DHT key. It is
    /// small enough that a lookup sees nearly every zone in full.
    private static let nodesPerZone = 6.0

    /// A second estimate of a swarm's node count, from counting the nodes in a fixed-size zone
    /// around each sampled DHT key. Unlike the median-based estimate, it is affected by IDs crafted
    /// to be near some of the keys.
    var zoneNodeCount: Estimate {
        let size = Self.nodesPerZone / nodeCount.value
        var count = 0.0
        for place in distances {
            if place[nearestCount - 1] > size {
                count += Double(place.count { $0 <= size })
            } else {
                // The zone extends beyond what the lookup saw, so extrapolate at the same density.
                count += Double(nearestCount - 1) * size / max(place[nearestCount - 1], 1e-300)
            }
        }
        let whole = Double(distances.count) * size
        let width = Estimate.normalWidth * (count + 1).squareRoot()
        return Estimate(
            value: count / whole, low: max(0, count + 2 - width) / whole,
            high: (count + 2 + width) / whole, sampleCount: Int(min(count, 1e9)))
    }

    /// Whether the two estimates of a swarm's node count differ by more than three standard errors
    /// of their ratio. Both use the same sampled points, so the ratio varies less than either: by
    /// at most 0.4 / sqrt(points) in simulation.
    var isDisputed: Bool {
        let error = 0.4 / Double(distances.count).squareRoot()
        let ratio = zoneNodeCount.value / nodeCount.value
        return max(ratio, 1 / max(ratio, 1e-9)) > 1 + 3 * error
    }
}
