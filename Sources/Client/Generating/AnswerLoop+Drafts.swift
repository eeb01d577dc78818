import Engine
import MeshSession
import Platform
import Primitives
import Runtime
import TextGeneration
import Transformers

/// Speculative decoding: gives each response its drafter, and sends steps as drafts arrive.
extension AnswerLoop {
    /// Chooses a response's drafter once its chain is known.
    mutating func beginDrafting(
        _ answer: RunningAnswer, of request: RunningRequest, _ model: OpenedModel
    ) {
        guard answer.generation.drafts == nil else { return }
        if case .none = model.draft { return }
        answer.generation.wasteLimit = settings.draftWasteLimit
        // Drafting is not batched, so under load a model costs more than it saves.
        let isBusy = scheduler.count > Limits.draftModelAnswerCount
        let make = model.modelDrafter(
            for: answer.generation, kernels: session.loop.engine.kernels,
            pool: session.loop.engine.pool)
        if let notice = model.draftNotice(for: answer.generation) { request.reportNotice(notice) }
        if let make, !isBusy, let thread = draftThread ?? (try? WorkerThread(name: "bored-drafts"))
        {
            draftThread = thread
            answer.generation.drafts = DraftChannel(on: thread, of: session.loop, make: make)
        } else {
            answer.generation.drafts = DraftChannel(on: nil, of: session.loop) { PromptLookup() }
        }
    }

    /// The earliest time at which a response has a draft to take or a held step to send.
    var draftDeadline: Instant {
        scheduler.running.values.reduce(.never) { min($0, draftDeadline(of: $1)) }
    }

    private func draftDeadline(of place: AnswerPlace) -> Instant {
        requests[place.request]?.answers[place.answer].generation.draftDeadline ?? .never
    }

    mutating func advanceDrafts() {
        let now = SystemClock.now()
        for place in scheduler.running.values where draftDeadline(of: place) <= now {
            sendNext(place)
        }
    }
}
