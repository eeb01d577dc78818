internal import Identity
package import MeshNode
package import Pipelines
package import Primitives
internal import Tasks
package import Wire

/// The simulator's side of a node's I/O: loading, downloading and computing, which take time.
extension World: NodeDriver {
    /// Performs all of a node's pending effects, then sends its datagrams.
    func performEffects(of index: Int) {
        performEffects(on: index)
        if accounts.terms != nil { writeLedger(of: index) }
        sendDatagrams(of: index)
    }

    package func state(of index: Int) -> DriverState { nodes[index].driver }

    package func call(_ index: Int, _ input: (inout Node, Instant, inout Outbox) -> Void) {
        if let machine = nodes[index].machine { input(&machine.node, now, &outbox) }
    }

    package func observe(_ effect: NodeEffect, on index: Int) {
        watch?(effect, index)
        if case .event(let event) = effect { handle(event, for: index) }
    }

    package func start(_ load: DriverState.Load, on index: Int) {
        add(.loaded(load), for: index, after: loadTime(load.layers, of: nodes[index]))
    }

    package func complete(_ piece: PieceEntry, index: Int, of model: Digest, on computer: Int) {
        download(index, index: computer)
    }

    package func start(_ work: StageWork, on index: Int) {
        if let runStage { runStage(work, index) } else { perform(work, for: index) }
    }

    package func report(violation: String, on index: Int) {
        verdict = .wrong("node \(index): \(violation)")
    }

    private func handle(_ event: NodeEvent, for index: Int) {
        let simulated = nodes[index]
        switch event {
        case .requestOpened(let ticket, _): sendSteps(ticket, index: index)
        case .requestRewound(let ticket):
            simulated.prompts.update(ticket) { prompt in
                prompt.sentCount = 0
                prompt.returnedCount = 0
            }
            sendSteps(ticket, index: index)
        case .stepDone(let step): stepDone(step.request, step, index: index)
        case .requestFailed(let ticket, let end): promptFailed(ticket, end, index: index)
        case .requestWaiting, .requestRepaired, .manifestFound, .manifestMissing, .pieceReady,
            .pieceFailed, .pieceHandedOff, .inventoriesChanged, .modelUnloaded, .receiptArrived,
            .hopMeasured, .groupReported, .statesArrived, .prefixRestored, .cachesErased,
            .vouchersArrived, .generated, .keepSeeds, .note:
            break
        }
    }

    private func perform(_ work: StageWork, for index: Int) {
        let simulated = nodes[index]
        switch work {
        case .openCache(let offer): openCache(offer, of: simulated)
        case .compute(_, let step):
            var isNext = true
            simulated.caches.update(step.request) { isNext = $0.queue(step) }
            if isNext { compute(step, index: index) }
        case .exportCache(let id, let from, let end):
            let bytes = simulated.caches[id]?.bytes(at: end)
            simulated.machine?.node.finish(
                .cacheExported(id, from: from, upTo: end, bytes: bytes), at: now, into: &outbox)
        case .importCache(let id, _, let bytes):
            var position: Int?
            simulated.caches.update(id) { position = $0.take(bytes) }
            simulated.machine?.node.finish(
                .cacheImported(id, position: position), at: now, into: &outbox)
        case .tagRows, .generate, .halt: break
        case .closeCache(let id): simulated.caches[id] = nil
        }
    }

    func add(_ task: ShellAnswer, for index: Int, after time: Interval) {
        queue.add(.task(task, index: index, life: nodes[index].life), at: now + time)
    }

    func finish(_ task: ShellAnswer, index: Int, life: Int) {
        let simulated = nodes[index]
        guard simulated.life == life, simulated.isAlive else { return }
        guard !simulated.isPaused else {
            add(task, for: index, after: .milliseconds(100))
            return
        }
        switch task {
        case .loaded(let load):
            finish(load, layerMicroseconds: simulated.layerMicroseconds, on: index)
        case .taskEnded(let token, let ending):
            // A task that was stopped does not end a second time.
            guard simulated.runningTask == token else { return }
            simulated.runningTask = nil
            simulated.machine?.node.taskEnded(token, ending, at: now, into: &outbox)
        case .downloaded(let pieceIndex): downloaded(pieceIndex, index: index)
        case .stage(let result):
            var next: Step?
            switch result {
            case .computed(let step, _, _):
                simulated.caches.update(step.request) { next = $0.next(after: step) }
            case .rowsNotKnown(let step):
                simulated.caches.update(step.request) { _ = $0.next(after: step) }
            case .cacheOpened, .cacheDropped, .cacheExported, .cacheImported, .prefixRestored,
                .blocksMissing, .generated:
                break
            }
            if let next { compute(next, index: index) }
            simulated.machine?.node.finish(result, at: now, into: &outbox)
        }
        performEffects(of: index)
    }

    private func compute(_ step: Step, index: Int) {
        let simulated = nodes[index]
        var (time, output) = (0, [UInt8]?.none)
        simulated.caches.update(step.request) { cache in
            let runCount = step.isHashed ? 0 : step.rowCount
            time = simulated.layerMicroseconds * cache.layers.count * runCount
            layerRowCount += cache.layers.count * runCount
            guard cache.rewind(to: step.position) else { return }
            output = outcome(of: step, cache: &cache, at: simulated)
        }
        guard output != nil || !step.isHashed else {
            return add(.stage(.rowsNotKnown(step)), for: index, after: .microseconds(20))
        }
        output = output.map { reply($0, to: step, from: simulated) }
        let start = settings.queuesSteps ? max(now, simulated.computesUntil) : now
        simulated.computesUntil = start + .microseconds(time)
        if settings.queuesSteps {
            let entry = step.request.entry
            queuedUntil[entry] = max(queuedUntil[entry] ?? now, simulated.computesUntil)
        }
        simulated.busyTime = simulated.busyTime + .microseconds(time)
        add(
            .stage(.computed(step, output: output, microseconds: UInt32(time))),
            for: index, after: simulated.computesUntil.since(now))
    }

    /// The part of a step's output that a node passes on, which a dishonest one may falsify.
    func reply(_ output: [UInt8], to step: Step, from simulated: SimulatedNode) -> [UInt8] {
        let rowByteCount = model.hiddenSize * 4
        let wanted = output.suffix(step.outputCount * rowByteCount)
        guard simulated.liesPerMillion > 0, !wanted.isEmpty,
            random.chance(perMillion: simulated.liesPerMillion)
        else { return Array(wanted) }
        return wanted.dropLast(rowByteCount) + randomRows(1)
    }

    // MARK: caches

    /// The capacity of a simulated node's prefix cache, in steps. A full cache is cleared.
    private static let keptCount = 256

    func openCache(_ offer: StageOffer, of simulated: SimulatedNode) {
        let hashes = PrefixHashes(
            entry: offer.request.entry, model: offer.model, layer: offer.layers.lower,
            precision: offer.precision)
        simulated.caches[offer.request] = SimulatedCache(layers: offer.layers, hashes: hashes)
        // The cached steps may belong to other entries, which exercises cache misses on hashes.
        simulated.machine?.node.finish(
            .cacheOpened(offer.request, refusal: nil, hasCachedRows: simulated.kept.count > 0),
            at: now, into: &outbox)
    }

    /// Computes a step at a simulated stage and returns the output for every token. Returns nil if
    /// the step was sent as prefix hashes and is not in the prefix cache.
    func outcome(
        of step: Step, cache: inout SimulatedCache, at simulated: SimulatedNode
    ) -> [UInt8]? {
        let key = cache.key(of: step)
        if step.isHashed {
            guard let key, let kept = simulated.kept[key], kept.rowCount == step.rowCount else {
                return nil
            }
            keptStepCount += 1
            cache.take(kept)
            return kept.output
        }
        let output = SimulatedModel.run(
            cache.layers, over: step.rows, rowByteCount: model.hiddenSize * 4, cache: &cache)
        if let key {
            if simulated.kept.count >= Self.keptCount { simulated.kept = OrderedTable() }
            simulated.kept[key] = cache.kept(output, of: step)
        }
        return output
    }
}
