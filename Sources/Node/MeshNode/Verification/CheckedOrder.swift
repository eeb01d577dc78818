internal import Pipelines
internal import Primitives

/// An order that both lanes of a request run, whose tokens count once they agree.
///
/// It settles no dispute, because a stage signs no evidence for an order. If anything goes wrong,
/// the order ends, and the driver opens the request again for steps.
struct CheckedOrder: Sendable {
    let order: GenerationOrder
    let vocabularySize: Int
    /// All that each lane has reported, for the lanes that have been sent the order.
    private(set) var lanes = OrderedTable<RequestID, GenerationProgress>()
    private var confirmed: GenerationProgress
    private var confirmedCount = 0
    private var isBroken = false

    init(_ order: GenerationOrder, vocabularySize: Int) {
        (self.order, self.vocabularySize) = (order, vocabularySize)
        confirmed = GenerationProgress(position: order.position, isLast: false)
    }

    var hasEnded: Bool { confirmed.isLast }
    /// Whether the lanes have agreed on some tokens, and nothing has gone wrong.
    var isConfirmed: Bool { confirmedCount > 0 && !isBroken }

    mutating func placed(on lane: RequestID) {
        lanes[lane] = GenerationProgress(position: order.position, isLast: false)
    }

    /// Adds a lane's progress, and returns the request's if there is any.
    mutating func add(_ progress: GenerationProgress, on lane: RequestID) -> GenerationProgress? {
        lanes.update(lane) { all in
            let earlier = exchange(&all, with: progress).tokens
            all.tokens = earlier + progress.tokens
        }
        guard !hasEnded, lanes.count == 2 else { return nil }
        let (one, other) = (lanes.values[0], lanes.values[1])
        let count = min(one.tokens.count, other.tokens.count)
        let new = one.tokens[confirmedCount..<count]
        guard new == other.tokens[confirmedCount..<count],
            count == 0 || one.figures.logitSum == other.figures.logitSum
        else { return end() }
        let isLast = lanes.values.contains { $0.isLast && $0.tokens.count == count }
        let position = min(one.position, other.position)
        guard isLast || position > confirmed.position else { return nil }
        (confirmed.position, confirmed.isLast, confirmed.figures) = (position, isLast, one.figures)
        confirmedCount = count
        var told = confirmed
        told.tokens = Array(new)
        return told
    }

    /// Ends the order early, and returns the last progress unless that has been told.
    mutating func end() -> GenerationProgress? {
        guard !exchange(&confirmed.isLast, with: true) else { return nil }
        isBroken = true
        return confirmed
    }
}
