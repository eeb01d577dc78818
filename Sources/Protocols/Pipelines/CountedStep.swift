internal import Primitives

/// A step as the accounts see it: one that was sent, or a nominal step of an order.
public struct CountedStep: Hashable, Sendable {
    public var index: Int
    public var positions: Range<Int>
    /// Whether all its positions came from the prefix cache.
    public var isCached: Bool
    public var isReplay = false

    /// The nominal steps of a whole response, whose last token takes none.
    public static func nominal(promptCount: Int, tokenCount: Int, cachedCount: Int) -> [CountedStep]
    {
        var progress = GenerationProgress(position: promptCount + tokenCount - 1, isLast: true)
        progress.figures.cachedCount = cachedCount
        var steps = NominalSteps(givenCount: promptCount)
        return steps.advance(by: progress)
    }
}

/// Divides an order's work into steps by a fixed rule. Both sides therefore count the same work,
/// and a stage gains nothing by small steps or needless drafts.
struct NominalSteps: Sendable {
    /// The number of positions in a step of given tokens. Each generated token is a step.
    private static let promptRowCount = 32

    private let givenCount: Int
    /// Where the next step starts, and its index.
    private(set) var position: Int
    private(set) var index: Int

    init(givenCount: Int) { (self.givenCount, position, index) = (givenCount, 0, 0) }

    init(of order: GenerationOrder) {
        (givenCount, position, index) = (order.ids.count, order.position, order.index)
    }

    /// Returns the steps that some progress completes. The last progress also ends a partial step.
    mutating func advance(by progress: GenerationProgress) -> [CountedStep] {
        var steps: [CountedStep] = []
        while position < progress.position {
            let full = max(min(position + Self.promptRowCount, givenCount), position + 1)
            guard full <= progress.position || progress.isLast else { break }
            let end = min(full, progress.position)
            steps.append(
                CountedStep(
                    index: index, positions: position..<end,
                    isCached: end < givenCount && end <= progress.figures.cachedCount))
            (position, index) = (end, index + 1)
        }
        return steps
    }
}
