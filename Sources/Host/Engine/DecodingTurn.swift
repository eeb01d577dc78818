import Pipelines
import Primitives
import Transformers

/// Gives a chat time of its own between the batches of another request's long prompt. Otherwise
/// each of its tokens would wait for such a batch at every stage.
///
/// A turn ends when the chat reaches a multiple of `tokenCount` positions. All stages of a chain
/// see that at about the same time, so their turns overlap without any message.
struct DecodingTurn {
    /// The computed tokens from which a prompt counts as long.
    static let promptTokenCount = 256
    /// With more requests beside the prompt, stages that idle for them would cost too much.
    static let chatCount = 2
    private static let tokenCount = 8

    /// When the prompt goes on at the latest, which leaves it a third of the time.
    private(set) var end = Instant.origin
    private var hasDecoded = false

    mutating func decoded(_ positions: Range<Int>) {
        hasDecoded = true
        if positions.lowerBound / Self.tokenCount < positions.upperBound / Self.tokenCount {
            end = .origin
        }
    }

    /// Starts a turn after a prompt's batch, unless the last turn went unused.
    mutating func prefilled(in time: Interval, at now: Instant) {
        end = exchange(&hasDecoded, with: false) ? now + time * 2 : .origin
    }
}

extension StageEngine.State {
    /// The long prompt that has to wait now. Strangers can't make a stage idle.
    func yieldingPrompt(at now: Instant) -> RequestID? {
        guard now < turn.end, (1...DecodingTurn.chatCount).contains(caches.count - 1),
            let id = queue.entries.first(where: { !$0.isShort })?.step.request,
            let prompt = caches[id], let first = prompt.firstComputedPosition,
            prompt.kvCache.positionCount - first >= DecodingTurn.promptTokenCount,
            caches.values.allSatisfy({ $0 === prompt || $0.isDecoding && !$0.place.party.isPublic })
        else { return nil }
        return id
    }

    mutating func noteTurn(_ parts: [StepQueue.Part], took time: Interval, at now: Instant) {
        let entries = parts.map { queue.entries[$0.index] }
        for entry in entries where entry.isShort {
            turn.decoded(entry.step.position..<entry.step.position + entry.step.rowCount)
        }
        if !entries.allSatisfy(\.isShort) { turn.prefilled(in: time, at: now) }
    }
}
