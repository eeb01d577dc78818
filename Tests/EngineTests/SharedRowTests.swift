import Engine
import Pipelines
import Platform
import Primitives
import Tensors
import TestFigures
import Testing
import Transformers

@Suite struct `requests that begin alike` {
    @Test func `share pages, and write into none that others hold`() throws {
        let stage = try Stage()
        let reference = try Stage()
        let (first, second) = (request(1), request(2))
        for id in [first, second] { try stage.open(id) }
        try reference.open(first)
        let expected = try reference.run(first, 0..<200)
        let rowByteCount = stage.shape.hiddenSize * 4
        #expect(try stage.run(first, 0..<150) == Array(expected[..<(150 * rowByteCount)]))
        #expect(stage.engine.cacheFigures.knownPageCount == 5)
        let answer = try #require(
            stage.engine.run(stage.step(second, rowsOf: first, 0..<140)))
        #expect(answer.output == Array(expected[..<(140 * rowByteCount)]))
        let figures = stage.engine.cacheFigures
        #expect(figures.sharedRowCount == 140)
        // The requests share all five pages, although the last is not full.
        #expect(figures.pageCount == 5)
        // The second request rolls back into a shared page and overwrites it and the next two.
        _ = try #require(stage.engine.run(stage.step(second, 70..<110)))
        #expect(stage.engine.cacheFigures.pageCount == 8)
        // The first request is unaffected.
        #expect(try stage.run(first, 150..<200) == Array(expected[(150 * rowByteCount)...]))
        // A third request shares the pages that the first still holds.
        try stage.open(request(3))
        let third = try #require(
            stage.engine.run(stage.step(request(3), rowsOf: first, 0..<200)))
        #expect(third.output == expected)
        #expect(stage.engine.cacheFigures.sharedRowCount == 140 + 200)
        #expect(stage.engine.counters.rowsShared == 140 + 200)
        #expect(stage.engine.counters.rowsRun == 150 + 40 + 50)
        for id in [first, second, request(3)] { stage.engine.close(id) }
        var rest = stage.engine.cacheFigures
        rest.sharedRowCount = 0
        #expect(rest == KeyValuePool.Figures())
    }

    /// Each has its steps of a page at the stage, and the later ones arrive `delay` rounds apart.
    @Test(arguments: [0, 1, 2], [false, true])
    func `compute their common start once, even if they come together`(
        delay: Int, isBackground: Bool
    ) throws {
        let (stage, ids) = (try Stage(), (1...6).map { request($0) })
        var cachedCounts: [Int] = []
        var terms = StageTerms()
        terms.isBackground = isBackground
        func runRound() -> ComputeRound {
            stage.engine.runRound(mayDelay: false) { result in
                guard case .computed(let step, _, _) = result, step.position == 160 else { return }
                cachedCounts.append(step.cachedRowCount)
            }
        }
        for id in ids {
            try stage.engine.open(
                id, model: stage.model, layers: stage.layers, hiddenSize: stage.shape.hiddenSize,
                positionLimit: 200, terms: terms)
            for start in stride(from: 0, to: 192, by: 32) {
                stage.engine.submit(stage.step(id, start..<start + 32) { $0 < 160 ? ids[0] : id })
            }
            for _ in 0..<delay { _ = runRound() }
        }
        while runRound() != .rest {}
        #expect(stage.engine.counters.rowsRun == 160 + 6 * 32)
        #expect(cachedCounts.sorted() == [0, 160, 160, 160, 160, 160])
    }

    /// Steps end anywhere, as a slow link or a head start makes them, and arrive at any time.
    @Test(arguments: 1...12 as ClosedRange<UInt64>, [false, true])
    func `compute their common start once, however it is divided into steps`(
        seed: UInt64, isLast: Bool
    ) throws {
        var random = SeededRandom(seed: seed)
        let (stage, alone, ids) = (try Stage(), try Stage(), (1...6).map { request($0) })
        func step(_ id: RequestID, _ rows: Range<Int>) -> Step {
            var step = stage.step(id, rows) { $0 < 160 ? ids[0] : id }
            (step.isLast, step.resultCount) = (isLast, rows.upperBound == 180 ? 1 : 0)
            return step
        }
        var outputs: [RequestID: [UInt8]] = [:]
        func runRound() -> ComputeRound {
            stage.engine.runRound(mayDelay: false) { result in
                guard case .computed(let step, let output?, _) = result else { return }
                outputs[step.request, default: []] += output
            }
        }
        for id in ids { try stage.open(id) }
        var positions = ids.map { _ in 0 }
        while positions.contains(where: { $0 < 180 }) {
            let index = random.below(ids.count)
            let rows = positions[index]..<min(180, positions[index] + 1 + random.below(32))
            if !rows.isEmpty { stage.engine.submit(step(ids[index], rows)) }
            positions[index] = rows.upperBound
            if random.below(4) == 0 { _ = runRound() }
        }
        while runRound() != .rest {}
        #expect(stage.engine.counters.rowsRun == 160 + 6 * 20)
        for id in ids {
            try alone.open(id)
            #expect(outputs[id] == alone.engine.run(step(id, 0..<180))?.output)
            alone.engine.close(id)
        }
    }

    @Test func `still find a page after another has gone on from its middle`() throws {
        let stage = try Stage()
        for number in 1...3 as ClosedRange<UInt64> { try stage.open(request(number)) }
        _ = try stage.run(request(1), 0..<64)
        let branch = stage.step(request(2), 0..<20) { request($0 < 10 ? 1 : 2) }
        _ = try #require(stage.engine.run(branch))
        _ = try stage.run(request(2), 20..<21)
        _ = try #require(stage.engine.run(stage.step(request(3), rowsOf: request(1), 0..<10)))
        #expect(stage.engine.counters.rowsShared == 10 + 10)
    }

    /// An earlier request has left the first `start` tokens in the prefix cache.
    @Test(arguments: [1, 20, 40, 50, 63, 64])
    func `compute their common tokens once, though their orders start within a page`(start: Int)
        throws
    {
        let stage = try Stage(keepTime: .seconds(600))
        let ids = (1...6).map { request($0) }
        let ends = try EmbeddingAndHead(
            WeightBytes(copying: RandomModel.piece(0, shape: stage.shape, seed: 3)),
            shape: stage.shape)
        try stage.open(request(0))
        _ = try stage.run(request(0), 0..<start)
        stage.engine.close(request(0))
        stage.engine.install(ends, for: stage.model)
        for id in ids {
            try stage.open(id)
            _ = try #require(stage.engine.run(stage.step(id, rowsOf: request(0), 0..<start)))
        }
        for id in ids {
            let tokens = (0..<192).map { $0 < 160 ? $0 % 100 : Int(id.number) }
            let order = GenerationOrder(
                id, position: start, ids: tokens, promptCount: 192, tokenLimit: 1, stopIDs: [],
                sampling: SamplingSettings.greedy.encoded)
            #expect(!stage.engine.begin(order))
        }
        while stage.engine.runRound(mayDelay: false, { _ in }) != .rest {}
        #expect(stage.engine.counters.rowsRun == 160 + 6 * 32)
    }

    @Test func `run together if they part within the first page`() throws {
        let stage = try Stage()
        for id in [request(1), request(2)] {
            try stage.open(id)
            stage.engine.submit(stage.step(id, 0..<32) { $0 < 31 ? request(1) : id })
        }
        while stage.engine.runRound({ _ in }) != .rest {}
        #expect(stage.engine.counters.batchesRun == 1)
    }

    @Test func `share nothing with another entry's`() throws {
        let stage = try Stage()
        try stage.open(request(1))
        try stage.open(request(1, entry: 2))
        _ = try stage.run(request(1), 0..<128)
        _ = try #require(
            stage.engine.run(stage.step(request(1, entry: 2), rowsOf: request(1), 0..<128)))
        #expect(stage.engine.cacheFigures.sharedRowCount == 0)
        #expect(stage.engine.cacheFigures.pageCount == 8)
    }

    @Test func `share nothing where one's positions are rotated for long texts`() throws {
        let stage = try Stage(originalContextLength: 150)
        let reference = try Stage(originalContextLength: 150)
        try reference.open(request(1), positionLimit: 200)
        let expected = try reference.run(request(1), 0..<128)
        try stage.open(request(1), positionLimit: 150)
        let short = try stage.run(request(1), 0..<128)
        try stage.open(request(2), positionLimit: 200)
        let long = try #require(
            stage.engine.run(stage.step(request(2), rowsOf: request(1), 0..<128)))
        #expect(long.output == expected && short != expected)
        #expect(stage.engine.cacheFigures.sharedRowCount == 0)
    }

    /// A prompt as an entry sends it, requesting only the last token's output.
    @Test(arguments: [false, true]) func `share what a client's steps fill`(isLast: Bool) throws {
        let (stage, reference) = (try Stage(), try Stage())
        let (first, second, size) = (request(1), request(2), Limits.promptStepRowCount)
        try reference.open(first)
        let expected = try reference.run(first, 0..<3 * size)
        let rowByteCount = stage.shape.hiddenSize * 4
        for id in [first, second] {
            try stage.open(id)
            var outputs: [UInt8] = []
            for start in [0, size, 2 * size] {
                var step = stage.step(id, rowsOf: first, start..<start + size)
                (step.resultCount, step.isLast) = (start < 2 * size ? 0 : 1, isLast)
                outputs += try #require(stage.engine.run(step)?.output)
            }
            let wanted = isLast ? [3 * size - 1] : Array(0..<3 * size)
            #expect(
                outputs
                    == wanted.flatMap { expected[$0 * rowByteCount..<($0 + 1) * rowByteCount] })
        }
        #expect(stage.engine.cacheFigures.sharedRowCount == 3 * UInt64(size))
        // Requesting more of a page's output than was cached recomputes it.
        try stage.open(request(3))
        var step = stage.step(request(3), rowsOf: first, 0..<size)
        (step.resultCount, step.isLast) = (2, isLast)
        let output = try #require(stage.engine.run(step)?.output)
        let start = (isLast ? size - 2 : 0) * rowByteCount
        #expect(output == Array(expected[start..<size * rowByteCount]))
        #expect(
            stage.engine.cacheFigures.sharedRowCount == UInt64(isLast ? 4 * size - 2 : 4 * size))
    }

    @Test func `give way to requests that need the memory`() throws {
        let pageByteCount = 32 * 4 * 2 * 48 * 2
        let outputByteCount = 32 * 64 * 4
        let stage = try Stage(cacheByteLimit: 12 * pageByteCount + outputByteCount)
        for number in 1...2 as ClosedRange<UInt64> {
            try stage.open(request(number), positionLimit: 128, resumePosition: 127)
        }
        _ = try stage.run(request(1), 0..<128)
        #expect(stage.engine.cacheFigures.outputByteCount == 4 * outputByteCount)
        try stage.open(request(3), positionLimit: 128, resumePosition: 127)
        #expect(stage.engine.cacheFigures.outputByteCount == 0)
        _ = try #require(
            stage.engine.run(stage.step(request(2), rowsOf: request(1), 0..<128)))
        // The page is recomputed because its output is gone, but then stored only once.
        #expect(stage.engine.cacheFigures.sharedRowCount == 0)
        #expect(stage.engine.cacheFigures.pageCount == 4)
    }

    /// Randomly mixes shared prefixes, step sizes, single tokens, rejected drafts, and requests
    /// that open and close. Cached results must always equal computed ones.
    @Test(.slow, arguments: 1...12 as ClosedRange<UInt64>, [false, true])
    func `have the bits that they would have alone`(seed: UInt64, isRecurrent: Bool) throws {
        var random = SeededRandom(seed: seed)
        let isLast = seed % 2 == 0
        let (stage, alone) = (
            try Stage(
                cacheByteLimit: (40 << 20) >> random.below(6), keepTime: .seconds(600),
                isRecurrent: isRecurrent),
            try Stage(isRecurrent: isRecurrent)
        )
        var number: UInt64 = 100
        for _ in 0..<12 {
            number += 1
            let (id, other) = (request(number), request(number, entry: 2))
            try stage.open(id)
            try alone.open(other)
            // Use the first request's activations up to a random position, then those of one of
            // three.
            let (branch, source) = (random.below(160), request(UInt64(1 + random.below(3))))
            var position = 0
            while position < 160 {
                let isPrompt = position < 120
                let count = min(160 - position, 1 + random.below(isPrompt ? 60 : 9))
                var step = stage.step(id, position..<position + count) { row in
                    row < branch ? request(1) : source
                }
                (step.isLast, step.resultCount) = (isLast, isPrompt ? random.below(2) : count)
                var reference = step
                reference.request = other
                let output = stage.engine.run(step)?.output
                #expect(output != nil && output == alone.engine.run(reference)?.output)
                position += count
                // With recurrent layers, only draft tokens are rolled back.
                if random.below(4) == 0, !(isPrompt && isRecurrent) {
                    position -= random.below(min(count, 12))
                }
            }
            alone.engine.close(other)
            if random.below(8) > 0 { stage.engine.close(id) }
        }
        let figures = stage.engine.cacheFigures
        #expect(figures.sharedRowCount > 100)
        #expect(
            figures.promisedByteCount + figures.outputByteCount + figures.keptPageCount
                * Stage.pageByteCount <= stage.cacheByteLimit)
    }
}

@Suite struct `pages of a request that has ended` {
    /// Runs one chat turn, a prompt split as a client would and then single tokens, and returns the
    /// requested outputs.
    private func turn(
        _ stage: Stage, _ id: RequestID, promptCount: Int, tokenCount: Int, isLast: Bool = false
    ) throws -> [UInt8] {
        try stage.open(id)
        var output: [UInt8] = []
        var position = 0
        while position < promptCount + tokenCount {
            let left = promptCount - position
            let count = left > 0 ? min(left, max(8, min(32, left / 4))) : 1
            var step = stage.step(id, rowsOf: request(1), position..<position + count)
            (step.isLast, step.resultCount) = (isLast, left > count ? 0 : 1)
            output += try #require(stage.engine.run(step)?.output)
            position += count
        }
        stage.engine.close(id)
        return output
    }

    @Test(arguments: [false, true])
    func `serve the next one of the same client, answer and all`(isLast: Bool) throws {
        let (stage, alone) = (try Stage(keepTime: .seconds(600)), try Stage())
        _ = try turn(stage, request(1), promptCount: 100, tokenCount: 50, isLast: isLast)
        let before = stage.engine.counters
        #expect(before.rowsRun == 149 + 1 && before.rowsShared == 0)
        let second = try turn(stage, request(2), promptCount: 170, tokenCount: 4, isLast: isLast)
        #expect(
            try second
                == turn(alone, request(9), promptCount: 170, tokenCount: 4, isLast: isLast))
        // Four pages were full, and one has 22 tokens.
        let counters = stage.engine.counters
        #expect(counters.rowsShared == 150)
        #expect(counters.rowsRun - before.rowsRun == 174 - counters.rowsShared)
    }

    @Test func `are gone on with behind their last row, by several in their own way`() throws {
        let (stage, alone) = (try Stage(keepTime: .seconds(600)), try Stage())
        _ = try turn(stage, request(1), promptCount: 40, tokenCount: 10)
        #expect(stage.engine.cacheFigures.pageCount == 2)
        func run(_ stage: Stage, _ id: RequestID, _ range: Range<Int>) throws -> [UInt8] {
            let step = stage.step(id, range) { $0 < 50 ? request(1) : id }
            return try #require(stage.engine.run(step)?.output)
        }
        let ids = [request(2), request(3)]
        for range in [0..<50, 50..<60, 60..<70] {
            for id in ids {
                if range.lowerBound == 0 {
                    try stage.open(id)
                    try alone.open(id)
                }
                #expect(try run(stage, id, range) == run(alone, id, range))
            }
        }
        #expect(stage.engine.counters.rowsShared == 2 * 50)
        // One shared page and two per request: the second to resume reused the cached page as is.
        #expect(stage.engine.cacheFigures.pageCount == 5)
        for id in ids { stage.engine.close(id) }
        for (id, number) in zip(ids, [12, 13] as [UInt64]) {
            try stage.open(request(number))
            let step = stage.step(request(number), 0..<70) { $0 < 50 ? request(1) : id }
            _ = try #require(stage.engine.run(step))
        }
        #expect(stage.engine.counters.rowsShared == 2 * 50 + 2 * 70)
    }

    @Test func `stay as they were where somebody goes on otherwise`() throws {
        let stage = try Stage(keepTime: .seconds(600))
        _ = try turn(stage, request(1), promptCount: 100, tokenCount: 50)
        // A second response to the same prompt, which ends in the middle of a page.
        try stage.open(request(2))
        for range in [0..<100, 100..<150] {
            _ = try #require(
                stage.engine.run(
                    stage.step(request(2), range) { $0 < 100 ? request(1) : request(2) }))
        }
        stage.engine.close(request(2))
        #expect(stage.engine.counters.rowsShared == 100)
        try stage.open(request(3))
        _ = try #require(
            stage.engine.run(stage.step(request(3), rowsOf: request(1), 0..<150)))
        #expect(stage.engine.counters.rowsShared == 100 + 150)
    }

    @Test func `are given up where nobody comes back for them`() throws {
        let stage = try Stage(keepTime: .seconds(600))
        for (number, allowsPrefixCache) in [(1, false), (2, true), (3, false)] as [(UInt64, Bool)] {
            try stage.open(request(number), allowsPrefixCache: allowsPrefixCache)
            _ = try stage.run(request(number), 0..<100)
            stage.engine.close(request(number))
        }
        #expect(stage.engine.cacheFigures.keptPageCount == 4)
        #expect(stage.engine.cacheFigures.pageCount == 4)
    }

    @Test func `serve nobody else`() throws {
        let stage = try Stage(keepTime: .seconds(600))
        _ = try turn(stage, request(1), promptCount: 100, tokenCount: 10)
        #expect(stage.engine.cacheFigures.keptPageCount == 4)
        _ = try turn(stage, request(2, entry: 2), promptCount: 100, tokenCount: 10)
        #expect(stage.engine.counters.rowsShared == 0)
    }

    @Test func `are forgotten in time, and the engine says when`() throws {
        let stage = try Stage(keepTime: .milliseconds(50))
        _ = try turn(stage, request(1), promptCount: 100, tokenCount: 10)
        #expect(stage.engine.cacheFigures.keptPageCount == 4)
        guard case .wait(let until) = stage.engine.runRound({ _ in }) else {
            Issue.record("the engine does not want to be woken")
            return
        }
        #expect(until.since(stage.clock.now()) <= .milliseconds(50))
        stage.clock.advance(to: until)
        #expect(stage.engine.runRound { _ in } == .again)
        #expect(stage.engine.runRound { _ in } == .rest)
        #expect(stage.engine.cacheFigures == KeyValuePool.Figures())
    }

    @Test func `are forgotten with the layers`() throws {
        let stage = try Stage(keepTime: .seconds(600))
        _ = try turn(stage, request(1), promptCount: 100, tokenCount: 10)
        try stage.open(request(2))
        _ = try stage.run(request(2), 0..<40)
        stage.engine.unload(stage.model)
        #expect(stage.engine.cacheFigures.keptPageCount == 0)
        // Requests that end later are not cached either.
        stage.engine.close(request(2))
        #expect(stage.engine.cacheFigures == KeyValuePool.Figures())
    }

    @Test func `give way to requests, the oldest first, endings before beginnings`() throws {
        let (page, output) = (Stage.pageByteCount, 32 * 64 * 4)
        let stage = try Stage(
            cacheByteLimit: 10 * page + 6 * output, keepTime: .seconds(600))
        for number in 1...2 as ClosedRange<UInt64> {
            try stage.open(request(number), positionLimit: 128)
            _ = try stage.run(request(number), 0..<96)
            stage.engine.close(request(number))
        }
        #expect(stage.engine.cacheFigures.keptPageCount == 6)
        #expect(stage.engine.cacheFigures.pageByteCount == 6 * page)
        // Eight pages and six outputs remain, so two pages must be evicted, or one and more
        // outputs.
        try stage.open(request(3), positionLimit: 160, resumePosition: 159)
        #expect(stage.engine.cacheFigures.keptPageCount == 5)
        for (number, count) in [(1, 64), (2, 96)] as [(UInt64, UInt64)] {
            let before = stage.engine.counters.rowsShared
            try stage.open(request(10 + number), positionLimit: 32)
            let step = stage.step(request(10 + number), rowsOf: request(number), 0..<32)
            _ = stage.engine.run(step)
            stage.engine.close(request(10 + number))
            #expect(stage.engine.counters.rowsShared - before == 32, "\(count)")
        }
        #expect(stage.engine.cacheFigures.promisedByteCount == 5 * page)
    }
}
