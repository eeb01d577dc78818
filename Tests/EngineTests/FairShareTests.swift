import Engine
import Pipelines
import Primitives
import Testing
import Transformers

/// Clients share a stage evenly, however many requests each of them opens.
struct FairShareTests {
    @Test func `beside a greedy prompter ten modest ones are served as if there were eleven`()
        throws
    {
        let stage = try Stage(cacheByteLimit: 1 << 27)
        let ids = (0..<100).map { request($0) } + (2...11).map { request(0, entry: $0) }
        for id in ids {
            try stage.open(id)
            stage.engine.submit(stage.step(id, 0..<1))
        }
        var counts: [NodeID: Int] = [:]
        while counts.values.reduce(0, +) < 550 {
            _ = stage.engine.runRound { result in
                guard case .computed(let step, _, _) = result else { return }
                counts[step.request.entry, default: 0] += 1
                stage.engine.submit(stage.step(step.request, step.position + 1..<step.position + 2))
            }
        }
        #expect(
            counts.count == 11 && counts.values.allSatisfy { (45...55).contains($0) },
            "\(counts.values)")
    }

    @Test func `who has all the memory gives some to the next prompter, and can't take it back`()
        throws
    {
        let stage = try Stage(cacheByteLimit: 40 * Stage.pageByteCount)
        let heldCount = (0..<100).count { (try? stage.open(request($0))) != nil }
        #expect((20..<40).contains(heldCount))
        let modest = request(0, entry: 2)
        try stage.open(modest)
        var dropped: [RequestID] = []
        _ = stage.engine.runRound { dropped.append($0.request) }
        #expect(dropped == [request(UInt64(heldCount - 1))])
        #expect(throws: StageRefusal.self) { try stage.open(request(200)) }
        #expect(try !stage.run(modest, 0..<200).isEmpty)
    }

    @Test(arguments: [true, false])
    func `one request keeps nearly all memory at home, and not among strangers`(isStranger: Bool)
        throws
    {
        let stage = try Stage(cacheByteLimit: 16 * Stage.pageByteCount)
        let (large, small) = (request(0), request(0, entry: 2))
        try stage.engine.open(
            large, model: stage.model, layers: stage.layers, hiddenSize: stage.shape.hiddenSize,
            positionLimit: 512, resumePosition: 470,
            party: Party(large.entry, at: PeerAddress(isStranger ? 198 : 10, 51, 100, 1, port: 1)))
        let isTaken = (try? stage.open(small)) != nil
        #expect(isTaken == isStranger)
    }

    @Test func `a place that is not used goes to whoever asks`() {
        let parties = (1...3).map { Party(request(0, entry: $0).entry) }
        var places = parties.prefix(2).map { Place(of: $0, at: .origin) }
        places[0].use(at: .origin)
        let yielding = [9, 10, 60].map {
            Place.yielding(
                among: places, to: Place(of: parties[2], at: .origin), wanting: 1,
                at: .origin + .seconds($0))
        }
        #expect(yielding == [nil, 1, 0])
    }
}
