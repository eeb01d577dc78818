import Identity
import Pipelines
import Primitives
import Testing
import Wire

/// Tests how a stage treats batches beside chats.
struct StageTermsTests {
    private let entryKeys = NodeKeys.seeded(1, suite: .simulated)
    private let stageKeys = NodeKeys.seeded(2, suite: .simulated)
    private let group = StepGroup(model: Digest(.zero), layers: LayerRange(0, 6))

    private func record(_ keys: NodeKeys, _ capabilities: Capabilities = []) -> NodeRecord {
        NodeRecord(
            keys: keys, sequence: 1, addresses: [], flags: [], reach: Reach(),
            software: SoftwareVersion(1, 0, 0), capabilities: capabilities)
    }

    /// The number of stages on a node after each of some offers.
    private func stageCounts(after offers: [StageTerms], capabilities: Capabilities) -> [Int] {
        var entry = PipelineCore(
            keys: entryKeys, record: record(entryKeys), puzzleBitCount: 0, firstNumber: 1)
        var stage = PipelineCore(
            keys: stageKeys, record: record(stageKeys), puzzleBitCount: 0, firstNumber: 1)
        let holding = Holding(
            model: group.model, layers: group.layers, layerCount: 6, hasEnds: false)
        stage.server.setHoldings([holding], acceptsStages: true)
        var counts: [Int] = []
        for terms in offers {
            var outgoing = MessageQueue()
            var assignment = StageAssignment(
                record: record(stageKeys, capabilities), layers: group.layers)
            assignment.terms = terms
            let id = entry.client.newRequest()
            entry.client.open(
                id, model: group.model, chain: [assignment], hiddenSize: 2, positionLimit: 8,
                at: .origin, into: &outgoing)
            let bytes = outgoing.next()?.bytes ?? []
            stage.receive(bytes, from: entryKeys.id, at: .origin, into: &outgoing)
            counts.append(stage.server.stageCount)
        }
        return counts
    }

    @Test func `a load limit counts the stages that would not give way, if the node knows terms`() {
        let (batch, chat) = (StageTerms(isBackground: true, loadLimit: 2), StageTerms(loadLimit: 1))
        let offers = [batch, batch, batch, chat, chat, StageTerms()]
        #expect(stageCounts(after: offers, capabilities: .stageTerms) == [1, 2, 2, 3, 3, 4])
        #expect(stageCounts(after: offers, capabilities: []) == [1, 2, 3, 4, 5, 6])
    }

    @Test(arguments: [false, true])
    func `a node that has refused an offer gets no cancellation`(isRefusalHeard: Bool) {
        var entry = PipelineCore(
            keys: entryKeys, record: record(entryKeys), puzzleBitCount: 0, firstNumber: 1)
        var stage = PipelineCore(
            keys: stageKeys, record: record(stageKeys), puzzleBitCount: 0, firstNumber: 1)
        var sent = MessageQueue()
        var answered = MessageQueue()
        let id = entry.client.newRequest()
        entry.client.open(
            id, model: group.model,
            chain: [StageAssignment(record: record(stageKeys), layers: group.layers)],
            hiddenSize: 2, positionLimit: 8, at: .origin, into: &sent)
        stage.receive(sent.next()?.bytes ?? [], from: entryKeys.id, at: .origin, into: &answered)
        let refusal = answered.next()?.bytes ?? []
        #expect(refusal.first == MessageKind.stageRefused.rawValue)
        if isRefusalHeard { entry.receive(refusal, from: stageKeys.id, at: .origin, into: &sent) }
        entry.client.cancel(id, into: &sent)
        let kind = sent.next()?.bytes.first
        #expect(kind == (isRefusalHeard ? nil : MessageKind.cancel.rawValue))
    }

    @Test func `a relink that a later one has overtaken changes nothing`() {
        var entry = PipelineCore(
            keys: entryKeys, record: record(entryKeys), puzzleBitCount: 0, firstNumber: 1)
        var stage = PipelineCore(
            keys: stageKeys, record: record(stageKeys), puzzleBitCount: 0, firstNumber: 1)
        let holding = Holding(
            model: group.model, layers: group.layers, layerCount: 6, hasEnds: false)
        stage.server.setHoldings([holding], acceptsStages: true)
        var queue = MessageQueue()
        let id = entry.client.newRequest()
        entry.client.open(
            id, model: group.model,
            chain: [StageAssignment(record: record(stageKeys), layers: group.layers)],
            hiddenSize: 2, positionLimit: 8, at: .origin, into: &queue)
        let offer = queue.next()?.bytes ?? []
        stage.receive(offer, from: entryKeys.id, at: .origin, into: &queue)
        var seatsInEffect: [UInt8?] = []
        for seat: UInt8 in [3, 5, 4] {
            var relink = ByteWriter()
            relink.write(MessageKind.relinkStage.rawValue)
            relink.write(id.entry)
            relink.write(id.number)
            relink.write([1, 0] + NodeKeys.seeded(3, suite: .simulated).id.bytes + [seat])
            stage.receive(relink.bytes, from: entryKeys.id, at: .origin, into: &queue)
            seatsInEffect.append(queue.next()?.bytes.last)
        }
        #expect(seatsInEffect == [3, 5, 5])
    }

    private func place(isBackground: Bool) -> Place {
        Place(of: Party(entryKeys.id), terms: StageTerms(isBackground: isBackground), at: .origin)
    }

    @Test func `a chat evicts a batch, and a batch evicts nothing that is in use`() {
        let places = [false, true, false].map(place)
        let victims = [false, true].map {
            let terms = StageTerms(isBackground: $0)
            let newcomer = Place(of: Party(stageKeys.id), terms: terms, at: .origin)
            return Place.yielding(among: places, to: newcomer, wanting: 1, at: .origin)
        }
        #expect(victims == [1, nil])
    }

    @Test func `a batch's prompt waits for a chat's, and then takes small chunks`() {
        var queue = StepQueue()
        func add(_ number: UInt64, isBackground: Bool) {
            let id = RequestID(entry: entryKeys.id, number: number)
            queue.add(
                Step(request: id, index: 0, position: 0, rowCount: 48, rows: []), group: group,
                place: place(isBackground: isBackground))
        }
        add(1, isBackground: true)
        #expect(queue.nextBatch().map(\.rowCount) == [48])
        queue.share(among: [true, false].map(place))
        #expect(queue.nextBatch().map(\.rowCount) == [8])
        add(2, isBackground: false)
        #expect(queue.nextBatch().map { [$0.index, $0.rowCount] } == [[1, 48]])
    }

    @Test(arguments: [(72, [1, 32, 32, 16]), (256, [1, 32, 32, 32, 32, 32, 32, 32, 31])])
    func `prompts fill a batch to its size`(size: Int, expected: [Int]) {
        var queue = StepQueue()
        queue.fillRowCount = size
        for number in 0..<12 {
            let id = RequestID(entry: entryKeys.id, number: UInt64(number))
            let step = Step(
                request: id, index: 0, position: 0, rowCount: number == 5 ? 1 : 32, rows: [])
            queue.add(step, group: group, place: place(isBackground: true), isOrdered: true)
        }
        #expect(queue.nextBatch().map(\.rowCount) == expected)
    }

    @Test func `only a dense model's prompt on a shared chain takes chunks beside other batches`() {
        func rowCount(
            isWhole: Bool = false, loadLimit: Int? = 8, hasExperts: Bool = false, beside: Int = 1
        ) -> [Int] {
            let terms = StageTerms(isBackground: true, loadLimit: loadLimit)
            let place = Place(of: Party(entryKeys.id), terms: terms, at: .origin)
            let id = RequestID(entry: entryKeys.id, number: 1)
            var step = Step(request: id, index: 0, position: 0, rowCount: 48, rows: [])
            step.isLast = isWhole
            var queue = StepQueue()
            queue.share(among: Array(repeating: place, count: 1 + beside))
            queue.add(step, group: group, place: place, hasExperts: hasExperts)
            return queue.nextBatch().map(\.rowCount)
        }
        #expect(rowCount() == [16])
        #expect(rowCount(isWhole: true) == [48] && rowCount(loadLimit: nil) == [48])
        #expect(rowCount(hasExperts: true) == [48] && rowCount(beside: 0) == [48])
    }

    /// Runs a request on three stages, each of which has a spare.
    private func network(_ terms: StageTerms, prompt: [Int] = [40]) -> PipelineNetwork {
        let stages = (0..<3).map { LayerRange(2 * $0, 2 * $0 + 2) }
        let network = PipelineNetwork(layerCount: 6, stages + stages)
        let chain = network.members[1...3].map { member in
            var stage = StageAssignment(
                record: record(member.keys, .stageTerms), layers: member.layers)
            stage.terms = terms
            return stage
        }
        network.ask(chain, prompt: prompt, decodeCount: 0)
        return network
    }

    @Test(arguments: [false, true])
    func `only a batch keeps the sessions between its stages through an outage`(isBatch: Bool) {
        let network = network(StageTerms(isBackground: isBatch, loadLimit: 8))
        network.members[3].stepTime = .seconds(5)
        network.run(.seconds(1))
        let needs = network.members.map { network.members[2].core.dependsOn($0.keys.id) }
        #expect(needs == [true, isBatch, false, isBatch, false, false, false])
    }

    @Test func `a step's wait at earlier stages does not count against a later one`() {
        let network = network(StageTerms(loadLimit: 8))
        for member in network.members { member.stepTime = .seconds(40) }
        network.run(.minutes(3)) { $0.isDone }
        #expect(network.isRight && network.losses.isEmpty)
    }

    @Test func `a request does not go from one long queue to the next forever`() {
        let network = network(StageTerms(), prompt: [40, 30, 20])
        for member in network.members where member.layers == network.members[2].layers {
            member.stepTime = .seconds(100)
        }
        network.run(.minutes(10)) { !$0.results.isEmpty }
        #expect(network.results.first == network.expected.first && !network.results.isEmpty)
        #expect(network.losses.first?.cause == .stuck && network.losses.count <= 2)
    }

    @Test func `a shared stage that never gets on is still replaced`() {
        let network = network(StageTerms(loadLimit: 8), prompt: [40, 30, 20])
        network.members[2].stepTime = .hours(1)
        network.run(.seconds(70)) { $0.isDone }
        #expect(network.isRight && network.losses.map(\.cause) == [.stuck])
    }
}
