internal import Identity
internal import MeshNode
internal import Pipelines
internal import Primitives

/// Stands in for a car's stage engine during one run of its node. It forms batches with the
/// production queue and scheduler, and gives them the time and the memory of a real model.
final class CarEngine {
    private final class Stage {
        let offer: StageOffer
        let byteCount: Int
        var place: Place
        var cache: SimulatedCache
        /// The steps whose activations have arrived. The first is in the batch queue.
        var steps: [Step] = []
        var arrivedAt = Instant.origin
        /// For a batch's task: the open order, the whole response, and the books on it.
        var order: CarOrder?
        var response: [Int] = []
        var run: DayGateway.Run?

        init(_ offer: StageOffer, byteCount: Int, place: Place) {
            (self.offer, self.byteCount, self.place) = (offer, byteCount, place)
            cache = SimulatedCache(layers: offer.layers)
        }

        var group: StepGroup { StepGroup(model: offer.model, layers: offer.layers) }
    }

    private unowned let day: FleetDay
    private let index: Int
    private var stages = OrderedTable<RequestID, Stage>()
    private var queue = StepQueue()
    private var scheduler = BatchScheduler()
    /// The running batch refers to positions in the queue, so closed requests leave it afterward.
    private var closed: [RequestID] = []
    private var isInBatch = false
    private var heldUntil = Instant.origin

    init(of index: Int, in day: FleetDay) { (self.index, self.day) = (index, day) }

    private var world: World { day.world }
    private var model: DaySettings.Model { day.settings.model }

    /// A real engine abandons a batch that has lost all its requests.
    var isComputing: Bool { isInBatch && !stages.isEmpty }

    func perform(_ work: StageWork) {
        switch work {
        case .openCache(let offer): open(offer)
        case .compute(_, let step): receive(step)
        case .closeCache(let id): close(id)
        case .exportCache(let id, let from, let end):
            // A real KV cache takes far longer to upload than a car stays.
            finish(.cacheExported(id, from: from, upTo: end, bytes: nil))
        case .importCache(let id, _, _): finish(.cacheImported(id, position: nil))
        case .generate(_, let order): begin(order)
        case .halt, .tagRows: break
        }
    }

    /// The runs of the batch's tasks that are under way.
    var runs: [DayGateway.Run] { stages.values.compactMap(\.run) }

    private func finish(_ result: StageResult) {
        world.nodes[index].machine?.node.finish(result, at: world.now, into: &world.outbox)
    }

    private func open(_ offer: StageOffer) {
        let place = Place(
            of: offer.party ?? Party(offer.request.entry), terms: offer.terms,
            at: world.now)
        let byteCount = offer.positionLimit * offer.layers.count * model.cacheByteCount
        while stages.values.reduce(byteCount, { $0 + $1.byteCount }) > day.settings.cacheByteCount {
            let places = stages.values.map(\.place)
            guard let victim = Place.yielding(among: places, to: place, wanting: 1, at: world.now)
            else {
                return finish(.cacheOpened(offer.request, refusal: .memory, hasCachedRows: false))
            }
            let id = stages.keys[victim]
            close(id)
            finish(.cacheDropped(id))
        }
        stages[offer.request] = Stage(offer, byteCount: byteCount, place: place)
        queue.share(among: stages.values.map(\.place))
        finish(.cacheOpened(offer.request, refusal: nil, hasCachedRows: false))
        day.stageHosts[.init(request: offer.request, end: offer.layers.upper)] = index
    }

    private func close(_ id: RequestID) {
        guard let stage = stages.remove(id) else { return }
        if let run = stage.run { day.gateway?.end(run, isRight: false) }
        let key = FleetDay.StageKey(request: id, end: stage.offer.layers.upper)
        if day.stageHosts[key] == index { day.stageHosts[key] = nil }
        queue.share(among: stages.values.map(\.place))
        scheduler.remove(id)
        if isInBatch { closed.append(id) } else { queue.remove(id) }
    }

    private func begin(_ order: GenerationOrder) {
        guard let stage = stages[order.request] else { return }
        if stage.run == nil {
            stage.run = day.gateway?.beginRun(of: order.ids)
            stage.response = DayGateway.response(to: order.ids, count: order.tokenLimit)
            let chance = day.settings.liesPerMillion ?? World.liesPerMillion
            if day.liars.contains(index), world.random.chance(perMillion: chance) {
                stage.response[order.tokenLimit - 1] = 0
            }
        }
        stage.order = CarOrder(order, response: stage.response)
        continueOrder(of: stage)
        // The node is in the middle of an input.
        world.after(.zero, on: index) { [unowned self] in startBatch() }
    }

    private func continueOrder(of stage: Stage) {
        guard let order = stage.order else { return }
        stage.steps = [order.nextStep]
        enqueueNext(of: stage)
    }

    private func advanceOrder(of stage: Stage, by step: Step) {
        if var run = stage.run {
            day.gateway?.charge(step.rowCount, to: &run)
            stage.run = run
        }
        let progress = stage.order?.advance(by: step)
        if stage.order?.isFinished == true, let run = stage.run.take() {
            day.gateway?.end(run, isRight: stage.response.last != 0)
        }
        if progress?.isLast == true { (stage.order, stage.steps) = (nil, []) }
        continueOrder(of: stage)
        guard let progress else { return }
        world.add(.stage(.generated(step.request, seat: 0, progress)), for: index, after: .zero)
    }

    private func receive(_ step: Step) {
        guard let stage = stages[step.request] else { return }
        let first = stage.offer.layers.lower
        let source =
            first == 0
            ? day.indexOfID[step.request.entry]
            : day.stageHosts[.init(request: step.request, end: first)]
        let byteCount =
            step.rowCount * (first == 0 ? model.embeddingByteCount : 4 * model.hiddenSize)
        let time = source.map { day.flows.send(byteCount, from: $0, to: index, in: world) }
        stage.arrivedAt = max(stage.arrivedAt, world.now + (time ?? .zero))
        world.after(stage.arrivedAt.since(world.now), on: index) { [unowned self] in
            guard stages[step.request] === stage else { return }
            stage.steps.append(step)
            if stage.steps.count == 1, !closed.contains(step.request) { enqueueNext(of: stage) }
            startBatch()
        }
    }

    private func enqueueNext(of stage: Stage) {
        guard let step = stage.steps.first else { return }
        stage.place.use(at: world.now)
        scheduler.came(step.request, rowCount: step.rowCount, group: stage.group, at: world.now)
        queue.add(
            step, group: stage.group, place: stage.place, isOrdered: stage.order != nil,
            at: world.now)
    }

    private func startBatch() {
        guard !isInBatch else { return }
        let plan = queue.onlyGroup.map {
            scheduler.plan($0, .init(layers: $0.layers, of: model.layerCount), at: world.now)
        }
        switch queue.restEnd(at: world.now).map({ .wait(until: $0) }) ?? plan ?? .run(limit: .max) {
        case .wait(let until):
            guard exchange(&heldUntil, with: until) != until else { return }
            world.after(until.since(world.now), on: index) { [unowned self] in startBatch() }
        case .run(let limit):
            let parts = queue.nextBatch(shortLimit: limit, at: world.now)
            guard let lead = parts.first else { return }
            let time =
                day.layerTime(rowCount: parts.reduce(0) { $0 + $1.rowCount }, on: index)
                * queue.entries[lead.index].group.layers.count
            isInBatch = true
            world.after(time, on: index) { [unowned self] in endBatch(parts, took: time) }
        }
    }

    private func endBatch(_ parts: [StepQueue.Part], took time: Interval) {
        let group = queue.entries[parts[0].index].group
        if isComputing {
            let work = parts.map { (queue.entries[$0.index].step.request, $0.rowCount) }
            day.charge(work, layerCount: group.layers.count, time: time, on: index)
        }
        if parts.allSatisfy({ queue.entries[$0.index].isShort }) {
            scheduler.took(time, rowCount: parts.reduce(0) { $0 + $1.rowCount }, of: group)
        }
        queue.note(parts, outputs: parts.map { _ in [] }, took: time, at: world.now)
        queue.finishBatch(at: world.now)
        for id in exchange(&closed, with: []) {
            queue.remove(id)
            // The request may have come back with a new seat.
            if let stage = stages[id] { enqueueNext(of: stage) }
        }
        let complete = queue.takeComplete()
        scheduler.ran(complete.map(\.step.request), in: time, at: world.now)
        for entry in complete { answer(entry) }
        isInBatch = false
        startBatch()
    }

    private func answer(_ entry: StepQueue.Entry) {
        let step = entry.step
        guard let stage = stages[step.request] else { return }
        guard stage.order == nil else { return advanceOrder(of: stage, by: step) }
        stage.steps.removeFirst()
        enqueueNext(of: stage)
        let output =
            stage.cache.rewind(to: step.position)
            ? SimulatedModel.run(
                stage.offer.layers, over: step.rows, rowByteCount: 4 * world.model.hiddenSize,
                cache: &stage.cache) : nil
        let result = StageResult.computed(
            step, output: output.map { world.reply($0, to: step, from: world.nodes[index]) },
            microseconds: UInt32(clamping: entry.microseconds))
        var time = Interval.zero
        if step.isLast, !step.isReplay, let client = day.indexOfID[step.request.entry] {
            let byteCount = step.outputCount * 4 * model.hiddenSize
            time = day.flows.send(byteCount, from: index, to: client, in: world)
        }
        world.add(.stage(result), for: index, after: time)
    }
}
