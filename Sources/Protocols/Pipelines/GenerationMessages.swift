internal import Primitives
internal import Wire

/// The entry's order to a stage with all layers to generate tokens by itself. See "Whole requests"
/// in Protocol.md.
public struct GenerationOrder: Hashable, Sendable {
    public var request: RequestID
    public var seat = 0
    /// Counts a request's orders from 1.
    var number = 0
    /// The index of the order's first step.
    var index = 0
    /// The first position to compute. The stage's KV cache has those before it.
    public var position: Int
    /// The prompt, followed by the response so far.
    public var ids: [Int]
    public var promptCount: Int
    /// The most tokens to generate.
    public var tokenLimit: Int
    /// The stage reports its tokens once it has so many.
    public var reportCount = 1
    /// Whether the stage may use speculative decoding.
    public var allowsDrafts = true
    public var stopIDs: [Int]
    /// The sampling settings, and any stop strings and grammar. Only the drivers read them.
    public var sampling: [UInt8]
    public var constraints: [UInt8] = []
    /// The tokens that will probably come next, to be verified as drafts. They are not on the wire.
    public var expectedIDs: [Int] = []

    public init(
        _ request: RequestID, position: Int, ids: [Int], promptCount: Int, tokenLimit: Int,
        stopIDs: [Int], sampling: [UInt8]
    ) {
        (self.request, self.position, self.ids) = (request, position, ids)
        (self.promptCount, self.tokenLimit) = (promptCount, tokenLimit)
        (self.stopIDs, self.sampling) = (stopIDs, sampling)
    }

    init(from reader: inout ByteReader) throws(WireError) {
        request = try RequestID(from: &reader)
        seat = try reader.readCount(limit: Limits.seatNumber)
        number = try reader.readCount(limit: Limits.stepIndex)
        index = try reader.readCount(limit: Limits.stepIndex - Limits.positionCount)
        position = try reader.readCount(limit: Limits.positionCount)
        promptCount = try reader.readCount(limit: Limits.positionCount)
        tokenLimit = try reader.readCount(limit: Limits.positionCount)
        reportCount = try reader.readCount(limit: Limits.unreportedPositionCount)
        allowsDrafts = try reader.readUInt8() & 1 != 0
        sampling = try reader.readBlob(limit: Limits.samplingByteCount)
        constraints = try reader.readBlob(limit: Limits.constraintByteCount)
        stopIDs = try reader.readTokens(limit: Limits.stopTokenCount)
        ids = try reader.readTokens(limit: Limits.positionCount)
        try reader.finish()
        guard position < ids.count, promptCount <= ids.count,
            min(number, promptCount, tokenLimit, reportCount) > 0
        else { throw .invalid }
    }

    func encode() -> [UInt8] {
        var writer = ByteWriter(reserving: 80 + sampling.count + 3 * ids.count)
        writer.write(MessageKind.generate.rawValue)
        request.write(into: &writer)
        for value in [seat, number, index, position, promptCount, tokenLimit, reportCount] {
            writer.writeVarint(value)
        }
        writer.write(UInt8(allowsDrafts ? 1 : 0))
        writer.writeBlob(sampling)
        writer.writeBlob(constraints)
        writer.write(tokens: stopIDs)
        writer.write(tokens: ids)
        return writer.bytes
    }
}

/// How far a stage has come with an order, as its driver tells the stage and the stage the entry.
public struct GenerationProgress: Hashable, Sendable {
    /// The order's totals so far.
    public struct Figures: Hashable, Sendable {
        /// The number of the request's leading tokens that came from the prefix cache.
        public var cachedCount = 0
        public var microseconds: UInt64 = 0
        /// The number of draft tokens, and how many of them were accepted.
        public var draftedCount = 0
        public var acceptedCount = 0
        /// The estimated time of a decoding step without drafts, or 0.
        public var plainMicroseconds = 0
        /// The sum of the bit patterns of the first token's logits. A faulty computer gets it wrong
        /// even if its tokens happen to be right.
        public var logitSum: UInt32 = 0

        public init() {}
    }

    /// The number of positions whose keys and values are final.
    public var position: Int
    /// The new tokens. A stop token is the order's last.
    public var tokens: [Int] = []
    public var figures = Figures()
    /// Whether the stage has ended the order, and waits for a step or another order.
    public var isLast: Bool
    /// Whether the response has ended too. That is not on the wire.
    public var isFinished = false
    /// Whether the order would end like this however often it were given. Nor is that.
    public var isUnsuitable = false

    public init(position: Int, isLast: Bool) { (self.position, self.isLast) = (position, isLast) }
}

/// A stage's message with its progress on an order.
struct GenerationReport: Hashable, Sendable {
    var request: RequestID
    var seat: Int
    /// The order's number.
    var number: Int
    /// How many of the order's tokens come before these.
    var offset = 0
    var progress: GenerationProgress

    init(on order: GenerationOrder, _ progress: GenerationProgress) {
        (request, seat, number, self.progress) = (order.request, order.seat, order.number, progress)
    }

    init(from reader: inout ByteReader) throws(WireError) {
        request = try RequestID(from: &reader)
        seat = try reader.readCount(limit: Limits.seatNumber)
        number = try reader.readCount(limit: Limits.stepIndex)
        progress = GenerationProgress(
            position: try reader.readCount(limit: Limits.positionCount),
            isLast: try reader.readUInt8() & 1 != 0)
        progress.figures.cachedCount = try reader.readCount(limit: Limits.positionCount)
        progress.figures.microseconds = UInt64(try reader.readCount(limit: 1 << 44))
        progress.figures.draftedCount = try reader.readCount(limit: Limits.stepIndex)
        progress.figures.acceptedCount = try reader.readCount(limit: Limits.stepIndex)
        progress.figures.plainMicroseconds = try reader.readCount(limit: 1 << 44)
        progress.figures.logitSum = try reader.readUInt32()
        offset = try reader.readCount(limit: Limits.positionCount)
        progress.tokens = try reader.readTokens(limit: Limits.positionCount)
        try reader.finish()
    }

    func encode() -> [UInt8] {
        var writer = ByteWriter(reserving: 72 + 3 * progress.tokens.count)
        writer.write(MessageKind.generated.rawValue)
        request.write(into: &writer)
        for value in [seat, number, progress.position] { writer.writeVarint(value) }
        writer.write(UInt8(progress.isLast ? 1 : 0))
        let figures = progress.figures
        writer.writeVarint(figures.cachedCount)
        writer.writeVarint(figures.microseconds)
        for value in [figures.draftedCount, figures.acceptedCount, figures.plainMicroseconds] {
            writer.writeVarint(value)
        }
        writer.write(figures.logitSum)
        writer.writeVarint(offset)
        writer.write(tokens: progress.tokens)
        return writer.bytes
    }
}

/// Limits on the orders to generate that a stage accepts.
extension Limits {
    /// The most positions that a stage computes for an order without telling its entry.
    static let unreportedPositionCount = 1_024
}
