/// A drafter that finds an earlier occurrence of the last few tokens and proposes what followed it
/// (prompt lookup decoding, Saxena 2023).
public final class PromptLookup: Drafter {
    /// A token 2-gram or 3-gram. The IDs are copied, because slices would keep every version of the
    /// growing token array alive.
    private struct Run: Hashable {
        var first: Int
        var second: Int
        /// The n-gram's third token ID, or -1 in a 2-gram.
        var third = -1
    }

    /// A token that followed an earlier occurrence of a sequence's last `length` tokens.
    struct Match {
        var id: Int
        var length: Int

        var confidence: Double { Double(length - 1) / Double(length + 1) }
        /// Whether a model is unlikely to draft a better token.
        var isLong: Bool { length >= 16 }
    }

    /// The number of tokens beyond which a longer match says no more.
    private static let lengthMaximum = 64

    /// Maps each n-gram of confirmed tokens to the index just past its most recent occurrence.
    private var places: [Run: Int] = [:]
    private var indexedCount = 0
    /// How far back the last match was. A copied passage keeps that distance, even where its
    /// n-grams also occur elsewhere.
    private var distance = 0

    public let name = "prompt lookup"

    public init() {}

    public func draft(_ request: DraftRequest) -> DraftOutcome {
        match(request).map { .token($0.id, confidence: $0.confidence) } ?? .nothing
    }

    func match(_ request: DraftRequest) -> Match? {
        let ids = request.ids
        index(ids, upTo: request.confirmedCount)
        let found = [3, 2].compactMap { run(of: $0, endingAt: ids.count, in: ids) }
            .compactMap { places[$0] }
        var best = (place: 0, length: 1)
        for place in found + [ids.count - distance] where place > 0 && place < ids.count {
            let length = (0..<min(place, Self.lengthMaximum))
                .prefix { ids[place - 1 - $0] == ids[ids.count - 1 - $0] }.count
            if length > best.length { best = (place, length) }
        }
        guard best.place > 0 else { return nil }
        distance = ids.count - best.place
        return Match(id: ids[best.place], length: best.length)
    }

    /// Adds every n-gram that is followed by one of the first `count` tokens to the index.
    private func index(_ ids: [Int], upTo count: Int) {
        if count < indexedCount {
            // This is a different sequence.
            (places, indexedCount) = ([:], 0)
        }
        while indexedCount < count {
            for runCount in 2...3 {
                if let run = run(of: runCount, endingAt: indexedCount, in: ids) {
                    places[run] = indexedCount
                }
            }
            indexedCount += 1
        }
    }

    private func run(of runCount: Int, endingAt end: Int, in ids: [Int]) -> Run? {
        guard end >= runCount else { return nil }
        return runCount == 2
            ? Run(first: ids[end - 2], second: ids[end - 1])
            : Run(first: ids[end - 3], second: ids[end - 2], third: ids[end - 1])
    }
}
