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
    /// Whether a gateway runs an endless batch.
    public var hasBatch = true
    /// For how long the gateway is cut off, from the start of the measured time.
    public var outage = Interval.zero
    public var liarsPerMillion = 10_000
    /// The share of its batch responses that a liar falsifies, if it leaves chats alone. Otherwise
    /// it falsifies a tenth of them, and of its steps.
    public var liesPerMillion: Int?
    /// The requests of a batch that ends, and with it the run. A chat server then accuses honest
    /// cars too.
    public var requestCount: Int?
    /// Whether no car has passed a check before.
    public var isFirstDay = false
    /// The checks that each car has otherwise passed: for a chat server in about a week, and for
    /// the batch's gateway, which has far more work for it, in a day.
    var passedCheckCounts = (chat: 25, batch: 50)
    /// Replaces the cars with a lab's computers: always idle, public, unpaid, and on equal links.
    public var isLab = false

    public init(carCount: Int, seed: UInt64, model: Model) {
        (self.carCount, self.seed, self.model) = (carCount, seed, model)
        // From 210 down to 70 billion multiply-adds a second, at 4.5 bits a weight.
        let weightCount = Int(model.size.byteCount) / model.layerCount * 16 / 9
        tokenMicroseconds = weightCount / 210_000..<weightCount / 70_000
    }

    /// Makes the mean car process about so many tokens a second in large batches.
    public mutating func setSpeed(tokensPerSecond: Double) {
        // The mean of 1 / t from a to 3a is ln 3 / 2a.
        let least = max(1, Int(549_306 / tokensPerSecond / Double(model.layerCount)))
        tokenMicroseconds = least..<3 * least
    }

    /// Makes requests have from a fifth to nine fifths of these token counts.
    public mutating func setTokenCounts(prompt: Int, response: Int) {
        promptTokenCounts = max(2, prompt / 5)..<max(3, prompt * 9 / 5)
        responseTokenCounts = max(1, response / 5)..<max(2, response * 9 / 5)
    }

    /// A car's memory for KV caches: a node's default, or what twelve mean requests take.
    var cacheByteCount: Int {
        let layerCount = model.layerCount / model.shareCount
        let tokenCount = meanTokenCounts.prompt + meanTokenCounts.response
        return max(
            Limits.cacheByteCountDefault, 12 * tokenCount * layerCount * model.cacheByteCount)
    }

    /// The requests that the gateway keeps open if they need chains, as `bored batch` does.
    var chainRequestCount: Int {
        min(16 * max(1, carCount / model.shareCount), Limits.backgroundRequestCount)
    }

    var meanTokenCounts: (prompt: Int, response: Int) {
        (
            (promptTokenCounts.lowerBound + promptTokenCounts.upperBound) / 2,
            (responseTokenCounts.lowerBound + responseTokenCounts.upperBound) / 2
        )
    }

    /// About what a busy car sends and receives for a mean token of a batch.
    var bytesPerToken: Int {
        guard model.shareCount > 1 else { return 16 }
        let (row, mean) = (4 * model.hiddenSize, meanTokenCounts)
        return model.embeddingByteCount + 2 * row * (model.shareCount - 1) + row * mean.response
            / (mean.prompt + mean.response)
    }
}
