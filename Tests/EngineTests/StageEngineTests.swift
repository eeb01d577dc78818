import Engine
import Pipelines
import Platform
import Primitives
import Testing
import Transformers

@Suite struct `handing a request over` {
    @Test func `goes on with the same bits at the successor`() throws {
        let (source, successor) = (try Stage(), try Stage())
        let id = request(5)
        try source.open(id)
        try successor.open(id)
        let rowByteCount = source.shape.hiddenSize * 4
        _ = try source.run(id, 0..<100)
        let export = try #require(source.engine.export(id))
        // Per position: 4 layers, 2 heads, 16 values, keys and values, 2 bytes each.
        #expect(export.positions == 0..<100 && export.bytes.count == 100 * 4 * 2 * 16 * 2 * 2)
        #expect(source.engine.cacheSize(of: id)?.positionByteCount == 512)
        let first = try #require(source.engine.export(id, positions: 0..<37))
        let rest = try #require(source.engine.export(id, positions: 37..<100))
        #expect(first.bytes + rest.bytes == export.bytes)
        #expect(!successor.engine.take(rest, for: id))
        #expect(successor.engine.take(first, for: id))
        #expect(!successor.engine.take(first, for: id))
        #expect(successor.engine.take(rest, for: id))
        let expected = try source.run(id, 100..<130)
        #expect(try successor.run(id, 100..<130) == expected)
        #expect(expected.count == 30 * rowByteCount)
    }

    @Test func `refuses what does not fit`() throws {
        let stage = try Stage()
        let id = request(1)
        #expect(stage.engine.export(id) == nil && stage.engine.cacheSize(of: id) == nil)
        try stage.open(id, positionLimit: 10)
        #expect(stage.engine.export(id, positions: 0..<1) == nil)
        let long = CacheExport(positions: 0..<11, bytes: [UInt8](repeating: 0, count: 11 * 512))
        #expect(!stage.engine.take(long, for: id))
        let short = CacheExport(positions: 0..<2, bytes: [UInt8](repeating: 0, count: 1_023))
        #expect(!stage.engine.take(short, for: id))
        #expect(stage.engine.cacheSize(of: id)?.positionCount == 0)
        #expect(!stage.engine.take(short, for: request(2)))
    }
}

@Suite struct `a stage's memory` {
    @Test func `is refused with a reason and free at once`() throws {
        let pageByteCount = Stage.pageByteCount
        let stage = try Stage(cacheByteLimit: 4 * pageByteCount)
        try stage.open(request(1), positionLimit: 128)
        _ = try stage.run(request(1), 0..<128)
        #expect(
            throws: StageRefusal.memory(
                KeyValueRefusal(neededByteCount: pageByteCount, freeByteCount: 0))
        ) { try stage.open(request(2), positionLimit: 33) }
        #expect(throws: StageRefusal.tooManyPositions(limit: 512)) {
            try stage.open(request(2), positionLimit: 513)
        }
        #expect(throws: StageRefusal.layersNotLoaded) {
            try stage.engine.open(
                request(2), model: stage.model, layers: LayerRange(2, 5), hiddenSize: 64,
                positionLimit: 1)
        }
        #expect(stage.engine.cacheFigures.pageCount == 4)
        stage.engine.close(request(1))
        #expect(stage.engine.cacheFigures == KeyValuePool.Figures())
        try stage.open(request(2), positionLimit: 128)
    }

    @Test func `has room for the states of as many requests as it takes in`() throws {
        let one = try Stage(isRecurrent: true)
        try one.open(request(1), positionLimit: 32)
        let byteCount = one.engine.cacheFigures.promisedByteCount
        // Two copies of three layers' states, each with 4 heads of 16 x 16 values.
        #expect(byteCount > 2 * 3 * 4 * 16 * 16 * 4)
        let stage = try Stage(cacheByteLimit: 4 * byteCount, isRecurrent: true)
        var openedCount = 0
        for number in 1...10 as ClosedRange<UInt64> {
            do {
                try stage.open(request(number), positionLimit: 32)
                openedCount += 1
                _ = try stage.run(request(number), 0..<32)
            } catch StageRefusal.memory {}
        }
        #expect(openedCount == 4)
        #expect(stage.engine.cacheFigures.promisedByteCount == 4 * byteCount)
    }

    @Test func `is promised as positions come, not for all that a request may reach`() throws {
        let stage = try Stage(cacheByteLimit: 8 * Stage.pageByteCount)
        for number in 1...4 as ClosedRange<UInt64> {
            try stage.open(request(number), positionLimit: 500)
            _ = try stage.run(request(number), 0..<40)
        }
        #expect(stage.engine.cacheFigures.promisedByteCount == 8 * Stage.pageByteCount)
    }

    @Test(arguments: [(4, 2), (3, 1), (1, 0)])
    func `is taken from the newest requests when other programs need it`(
        pageCount: Int, requestCount: Int
    ) throws {
        let stage = try Stage(cacheByteLimit: 8 * Stage.pageByteCount)
        for number in 1...2 as ClosedRange<UInt64> {
            try stage.open(request(number))
            _ = try stage.run(request(number), 0..<64)
        }
        stage.engine.setCacheLimit(pageCount * Stage.pageByteCount)
        var dropped: [RequestID] = []
        _ = stage.engine.runRound { if case .cacheDropped(let id) = $0 { dropped.append(id) } }
        #expect(dropped == [request(2), request(1)].dropLast(requestCount))
    }

    @Test func `goes to the requests that began first`() throws {
        let stage = try Stage(cacheByteLimit: 4 * Stage.pageByteCount)
        let expected = try Stage()
        try expected.open(request(1))
        try stage.open(request(1))
        try stage.open(request(2))
        _ = try stage.run(request(1), 0..<64)
        _ = try stage.run(request(2), 0..<64)
        _ = try expected.run(request(1), 0..<64)
        stage.engine.submit(stage.step(request(1), 64..<70))
        var dropped: [RequestID] = []
        var output: [UInt8]?
        while output == nil {
            let round = stage.engine.runRound { result in
                switch result {
                case .cacheDropped(let id): dropped.append(id)
                case .computed(_, let rows, _): output = rows
                default: break
                }
            }
            if round == .rest { break }
        }
        #expect(dropped == [request(2)])
        #expect(output == (try expected.run(request(1), 64..<70)))
        #expect(stage.engine.cacheSize(of: request(2)) == nil)
    }

    @Test func `has room for texts beyond 32,768 positions, with the same bits`() throws {
        let stage = try Stage(contextLength: 70_000)
        try stage.open(request(1), positionLimit: 60_000)
        let expected = try Stage()
        try expected.open(request(1))
        #expect(try stage.run(request(1), 0..<40) == expected.run(request(1), 0..<40))
        // Run it alongside a request with shorter RoPE tables.
        try stage.open(request(2))
        _ = try stage.run(request(2), 0..<8)
        #expect(try stage.run(request(1), 40..<48) == expected.run(request(1), 40..<48))
        #expect(throws: StageRefusal.tooManyPositions(limit: 70_000)) {
            try stage.open(request(3), positionLimit: 70_001)
        }
    }

    @Test func `that is too small for one request ends that one`() throws {
        let stage = try Stage(cacheByteLimit: 2 * Stage.pageByteCount)
        try stage.open(request(1), positionLimit: 500)
        _ = try stage.run(request(1), 0..<64)
        stage.engine.submit(stage.step(request(1), 64..<65))
        var dropped: [RequestID] = []
        _ = stage.engine.runRound { result in
            if case .cacheDropped(let id) = result { dropped.append(id) }
        }
        #expect(dropped == [request(1)])
        #expect(stage.engine.cacheFigures.promisedByteCount == 0)
    }
}
