/// MPNet's relative position bias (Raffel et al. 2020). A checkpoint stores one bias per head for
/// each of 32 buckets of distances, and a piece stores one for each distance.
enum PositionBias {
    /// The smallest distance between two tokens in each of the buckets for one direction.
    private static let bucketStarts = [0, 1, 2, 3, 4, 5, 6, 7, 8, 12, 16, 23, 32, 46, 64, 91]
    static let bucketCount = 2 * bucketStarts.count
    /// The offsets from an attention query's position to a key's for which a piece stores a bias.
    /// Larger offsets are in the same bucket as the outermost ones.
    static let distances = -91...91

    /// Expands a checkpoint's position biases from (buckets, heads) to (heads, distances).
    static func expanded(_ table: [Float]) -> [Float] {
        let headCount = table.count / bucketCount
        let buckets = distances.map { distance in
            let index = bucketStarts.count { $0 <= abs(distance) } - 1
            return distance > 0 ? bucketStarts.count + index : index
        }
        return (0..<headCount).flatMap { head in buckets.map { table[$0 * headCount + head] } }
    }
}
