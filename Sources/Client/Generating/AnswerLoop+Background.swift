import Chats
import MeshSession
import Pipelines
import Platform
import Primitives
import TextGeneration

/// Keeps the responses of batches off the nodes that interactive ones are using.
extension AnswerLoop {
    /// Sends background responses that are in the way back to the queue. They free their KV caches
    /// and keep their tokens. The others, which start out held, get going.
    mutating func yieldToInteractive() {
        var (taken, takesAll) = (Set<NodeID>(), false)
        var background: [(id: RequestID, place: AnswerPlace, answer: RunningAnswer)] = []
        for (id, place) in scheduler.running {
            guard let request = requests[place.request] else { continue }
            let answer = request.answers[place.answer]
            if request.isBackground {
                background.append((id, place, answer))
            } else if !answer.generation.isHeld {
                taken.formUnion(answer.nodes)
                takesAll = takesAll || answer.lacksChain
            }
        }
        let now = SystemClock.now()
        for (id, place, answer) in background {
            if takesAll || answer.nodes.contains(where: taken.contains) {
                answer.generation.suspend(on: &session.loop)
                answer.nodes = []
                scheduler.displace(place, releasing: id, at: now)
            } else if answer.generation.isHeld, !answer.nodes.isEmpty {
                answer.generation.isHeld = false
                sendNext(place)
            }
        }
        scheduler.readmitBackground(isAlone: taken.isEmpty && !takesAll, at: now)
    }
}
