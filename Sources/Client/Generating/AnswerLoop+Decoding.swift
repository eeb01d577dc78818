import Chats
import Engine
import MeshNode
import MeshSession
import Pipelines
import Platform
import Primitives
import Runtime
import TextGeneration
import Wire

/// Generates the running responses, one step of their chains at a time.
extension AnswerLoop {
    /// A response's final activations, waiting for the output head to compute their logits.
    private struct Returned {
        var place: AnswerPlace
        var rows: DistributedGeneration.ReturnedRows
    }

    /// Waits briefly for the other results of a batch that a stage on this computer has begun to
    /// return. The output head then reads its weights once, and the batch stays together.
    mutating func awaitBatch(_ events: inout [NodeEvent]) throws(SystemError) {
        func number(_ id: RequestID) -> Int? { answer(of: id)?.batchNumber }
        let numbers = Set(events.compactMap { $0.finishedRequest.flatMap(number) })
        guard !numbers.isEmpty else { return }
        var awaited = Set(
            scheduler.running.keys.filter { number($0).map(numbers.contains) == true })
        awaited.subtract(events.compactMap(\.request))
        let deadline = SystemClock.now() + Limits.batchResultTime
        while !awaited.isEmpty, SystemClock.now() < deadline {
            let more = try session.turn(until: deadline)
            awaited.subtract(more.compactMap(\.request))
            events += more
        }
    }

    private func answer(of id: RequestID) -> RunningAnswer? {
        scheduler.running[id].flatMap { requests[$0.request]?.answers[$0.answer] }
    }

    /// Dispatches a node's events to the responses that they concern, then computes the logits for
    /// all activations that the chains returned, in batches.
    mutating func advance(_ events: [NodeEvent]) {
        var returned: [Returned] = []
        for event in events {
            for (id, outcome) in models.take(event, &session.loop) { read(id, outcome) }
            // A later event for the same response depends on the tokens before it.
            if let id = event.request, let place = scheduler.running[id],
                let index = returned.firstIndex(where: { $0.place == place })
            {
                choose([returned.remove(at: index)])
            }
            guard let id = event.request, let place = scheduler.running[id],
                let request = requests[place.request], let model = request.model
            else { continue }
            if redelegate(request, after: event) || dropReadAhead(request, after: event) {
                continue
            }
            let buffers = models.buffers(for: model, session.loop.engine.kernels)
            do throws(AnswerError) {
                let rows = try request.answers[place.answer].generation.take(
                    event, on: &session.loop, &buffers.ends)
                note(place, id)
                if let rows { returned.append(Returned(place: place, rows: rows)) }
                report(event, place, request, model)
                if request.answers[place.answer].generation.isFinished { end(place) }
            } catch {
                fail(place.request, error)
            }
        }
        for place in scheduler.polled { returned += poll(place) }
        while let first = returned.first {
            let digest = requests[first.place.request]?.model?.digest
            let same = returned.filter { requests[$0.place.request]?.model?.digest == digest }
            returned.removeAll { requests[$0.place.request]?.model?.digest == digest }
            // If all responses return at once, the stages sit idle. Sending half back before
            // computing the other half's logits keeps them busy, if they have cores of their own.
            let isInStep =
                same.count >= scheduler.running.count && same.count >= Limits.halvedAnswerCount
                && requests[first.place.request]?.answers[first.place.answer].sharesCores == false
            let firstCount = isInStep ? same.count / 2 : same.count
            choose(Array(same[..<firstCount]))
            choose(Array(same[firstCount...]))
        }
    }

    /// Advances a response that has private layers or a minimum time between tokens. Returns its
    /// activations if they are ready for the output head.
    private mutating func poll(_ place: AnswerPlace) -> [Returned] {
        guard let answer = requests[place.request]?.answers[place.answer], !answer.hasEnded,
            let model = requests[place.request]?.model, let old = answer.generation.request
        else { return [] }
        let buffers = models.buffers(for: model, session.loop.engine.kernels)
        do throws(AnswerError) {
            let rows = try answer.generation.poll(on: &session.loop, &buffers.ends)
            note(place, old)
            return rows.map { [Returned(place: place, rows: $0)] } ?? []
        } catch .privateCacheFull where scheduler.polled.count > 1 {
            // The memory is shared, so this response resumes when another one has ended.
            answer.generation.suspend(on: &session.loop)
            scheduler.suspend(place, releasing: old)
        } catch {
            fail(place.request, error)
        }
        return []
    }

    /// Updates which chain request ID belongs to a response. A response that outgrew its KV caches
    /// has a new request on the node, or none if it ended at that point.
    private mutating func note(_ place: AnswerPlace, _ old: RequestID) {
        let now = requests[place.request]?.answers[place.answer].generation.request
        scheduler.move(place, from: old, to: now)
    }

    /// Samples the next tokens for responses that share a model, skipping requests that have
    /// already ended.
    private mutating func choose(_ returned: [Returned]) {
        let returned = returned.filter { requests[$0.place.request] != nil }
        guard let first = returned.first, let model = requests[first.place.request]?.model else {
            return
        }
        let buffers = models.buffers(for: model, session.loop.engine.kernels)
        let answers = returned.map { requests[$0.place.request]?.answers[$0.place.answer] }
        batchCount += 1
        for case let answer? in answers {
            answer.batchNumber = answer.sharesCores ? batchCount : nil
        }
        let rows = returned.map(\.rows)
        let pool = session.loop.engine.pool
        buffers.ends.computeLogits(of: rows.map(\.bytes), pool: pool) { index, logits in
            answers[index]?.generation.accept(rows[index], logits: logits)
        }
        for place in returned.map(\.place) {
            requests[place.request]?.chargeTokens(of: place.answer, on: session.loop.node)
            requests[place.request]?.holdIfDue(place.answer)
            // The text goes first, so that streaming it does not preempt the next batch.
            requests[place.request]?.reportText(of: place.answer)
        }
        for place in returned.map(\.place) { sendNext(place) }
        for place in returned.map(\.place) {
            guard let request = requests[place.request] else { continue }
            if request.answers[place.answer].generation.isFinished { end(place) }
        }
    }

    mutating func sendNext(_ place: AnswerPlace) {
        guard let request = requests[place.request], let model = request.model,
            let old = request.answers[place.answer].generation.request
        else { return }
        let buffers = models.buffers(for: model, session.loop.engine.kernels)
        request.answers[place.answer].generation.concurrentCount = scheduler.running.count
        request.answers[place.answer].generation.sendNext(on: &session.loop, &buffers.ends)
        note(place, old)
    }

    private mutating func report(
        _ event: NodeEvent, _ place: AnswerPlace, _ request: RunningRequest, _ model: OpenedModel
    ) {
        switch event {
        case .requestOpened(_, let chain):
            note(chain, of: place, request)
            request.reportBeginning(of: place.answer, chain, model)
            beginDrafting(request.answers[place.answer], of: request, model)
            sendNext(place)
        case .requestRepaired(_, let chain):
            note(chain, of: place, request)
            request.reportRepair(of: place.answer, chain)
        case .requestWaiting(let id, let missing):
            fleetWatch.nextLook = .origin
            request.answers[place.answer].lacksChain = true
            guard let obstacle = session.loop.node.obstacle(to: id, at: SystemClock.now()) else {
                return
            }
            let reason = WaitText.words(
                for: obstacle, model: model.traits.name, names: session.loop.node.names)
            request.reportWaiting(for: missing, because: reason)
        case .prefixRestored, .requestRewound: request.readingForecast?.restart()
        case .generated:
            // One by one, so that a quota ends the response at its last token.
            while request.answers[place.answer].generation.adoptToken() {
                request.chargeTokens(of: place.answer, on: session.loop.node)
                request.holdIfDue(place.answer)
            }
            if place.answer == 0 { request.reportReading(with: model.text.shape) }
            request.reportText(of: place.answer)
            sendNext(place)
        case .stepDone(let step):
            if place.answer == 0, step.resultCount == 0, answer(of: step.request) != nil {
                request.reportReading(with: model.text.shape)
            }
            let checkers = session.loop.node.checkers(of: step.request).filter {
                $0 != request.localNode
            }
            session.announce(checkers, asReadersOf: "prompt's check")
        default: break
        }
    }

    /// Records which computers take part in a response, and names unknown ones to the user.
    private mutating func note(
        _ chain: [StageAssignment], of place: AnswerPlace, _ request: RunningRequest
    ) {
        let (own, answer) = (session.loop.node.id, request.answers[place.answer])
        let others = chain.map(\.node).filter { $0 != own && $0 != request.localNode }
        answer.generation.isRemote = !others.isEmpty
        (answer.nodes, answer.lacksChain) = (
            others + (others.count < chain.count ? [own] : []), false
        )
        let isHere = chain.first.map {
            $0.node == own || session.loop.node.address(of: $0.node)?.isLoopback == true
        }
        answer.sharesCores = chain.count == 1 && isHere == true && !answer.generation.needsPolling
        let names = session.loop.node.names
        for node in chain.map(\.node) {
            let name = others.contains(node) ? names.label(of: node) : "this computer"
            if !answer.computers.contains(name) { answer.computers.append(name) }
        }
        request.names = names
        session.announce(others, asReadersOf: "prompt")
    }

    mutating func end(_ place: AnswerPlace) {
        guard let request = requests[place.request] else { return }
        let id = request.answers[place.answer].generation.request
        scheduler.end(place, releasing: id)
        let answer = request.answers[place.answer].generation.close(on: &session.loop)
        if !request.isBackground {
            recentChains.add(
                answer.chain, of: answer.model.digest, prompt: answer.promptIDs,
                at: SystemClock.now())
        }
        request.reportRest(of: place.answer)
        let report = { [keys = settings.session.storeKeys] answer in
            request.reportEnd(of: place.answer, answer, issuer: keys)
        }
        if request.trace == nil, !request.asked.wantsRecord || id == nil {
            report(answer)
        } else {
            closing.append(ClosingAnswer(answer, request: id, report: report))
        }
        if let matcher = request.answers[place.answer].generation.matcher {
            request.model?.grammars.keep(matcher)
        }
        guard request.answers.allSatisfy(\.hasEnded) else { return }
        if let seconds = request.asked.keepSeconds, request.account == nil {
            session.loop.with { $0.keep(answer.model.digest, seconds: seconds, at: $1, into: &$2) }
        }
        requests[place.request] = nil
        readAhead(after: answer, of: request)
        release(request)
    }
}

extension NodeEvent {
    fileprivate var finishedRequest: RequestID? {
        if case .stepDone(let step) = self { step.request } else { nil }
    }

    /// The ID of the request whose chain or step a node event concerns; nil for other events.
    fileprivate var request: RequestID? {
        switch self {
        case .requestOpened(let id, _), .requestRepaired(let id, _), .requestRewound(let id),
            .requestFailed(let id, _), .requestWaiting(let id, _), .prefixRestored(let id, _),
            .generated(let id, _):
            id
        case .stepDone(let step): step.request
        default: nil
        }
    }
}
