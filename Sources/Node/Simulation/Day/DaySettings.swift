public import Primitives

/// The fleet, the model and the workload of a simulated day. All defaults are assumptions, which
/// docs/internals/parked-cars.md lists.
public struct DaySettings: Sendable {
    /// What a model costs in memory, arithmetic and traffic.
    public struct Model: Sendable {
        public var size: ModelSize
        public var hiddenSize: Int
        /// How many cars it takes to hold the model.
        public var shareCount: Int
        /// One token's keys and values in one layer.
        public var cacheByteCount = 4_096
        /// A token's embedding on the wire: 4 bits a value, and two floats for every 32.
        public var embeddingByteCount: Int

        public init(_ size: ModelSize, hiddenSize: Int, shareCount: Int) {
            (self.size, self.hiddenSize, self.shareCount) = (size, hiddenSize, shareCount)
            embeddingByteCount = hiddenSize * 3 / 4
        }

        public static let known = [
            Model(.llama8B, hiddenSize: 4_096, shareCount: 1),
            Model(.llama70B, hiddenSize: 8_192, shareCount: 4),
        ]

        var layerCount: Int { size.layerByteCounts.count }
    }

    public var carCount: Int
    public var seed: UInt64
    public var model: Model
    /// The measured part of the day, from midnight. The fleet runs for `warmUp` before it.
    public var start = Interval.hours(6)
    public var length = Interval.hours(3)
    public var warmUp = Interval.minutes(10)
    /// The time per layer and token of a large batch on the fastest and the slowest car.
    public var tokenMicroseconds: Range<Int>
    /// How many such tokens take as long as reading the weights, which every batch has to do.
    public var passTokenCount = 5.0
    public var promptTokenCounts = 100..<900
    public var responseTokenCounts = 20..<180
    /// The chats' demand as a share of all cars' capacity. If nil, it follows the time of day.
    public var chatLoad: Double?
    /// The servers that run batches, and the requests that each keeps open.
    public var batchServerCount: Int
    public var batchRequestCount = 56
    public var liarsPerMillion = 10_000
    /// The checks that each car has passed for each server before, as after about a week.
    public var passedCheckCount = 25
    /// Replaces the cars with a lab's computers: always idle, public, unpaid, and on equal links.
    public var isLab = false

    public init(carCount: Int, seed: UInt64, model: Model) {
        (self.carCount, self.seed, self.model) = (carCount, seed, model)
        // From 210 down to 70 billion multiply-adds a second, at 4.5 bits a weight.
        let weightCount = Int(model.size.byteCount) / model.layerCount * 16 / 9
        tokenMicroseconds = weightCount / 210_000..<weightCount / 70_000
        batchServerCount = max(1, carCount * (model.shareCount + 1) / model.shareCount / 16)
    }

    var meanTokenCounts: (prompt: Int, response: Int) {
        (
            (promptTokenCounts.lowerBound + promptTokenCounts.upperBound) / 2,
            (responseTokenCounts.lowerBound + responseTokenCounts.upperBound) / 2
        )
    }

    /// What the cars of a chain send and receive for a mean token.
    var bytesPerToken: Int {
        let (row, mean) = (4 * model.hiddenSize, meanTokenCounts)
        return model.embeddingByteCount + 2 * row * (model.shareCount - 1) + row * mean.response
            / (mean.prompt + mean.response)
    }
}
