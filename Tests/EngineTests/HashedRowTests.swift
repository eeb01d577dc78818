import Engine
import Pipelines
import Platform
import Primitives
import Testing
import Transformers

/// Steps that send hashes instead of activations to a stage with a prefix cache.
@Suite struct `hashes in place of rows` {
    /// The hashes of the first tokens of `source`, as computed by the entry of request `id`.
    private func hashes(
        _ stage: Stage, _ id: RequestID, rowsOf source: RequestID, _ count: Int
    ) -> [Digest] {
        var hashes = PrefixHashes(entry: id.entry, model: stage.model, layer: stage.layers.lower)
        let rows = stage.step(id, rowsOf: source, 0..<count).rows
        hashes.add(rows: rows, rowCount: count)
        return hashes.digests
    }

    private func named(
        _ stage: Stage, _ id: RequestID, rowsOf source: RequestID, _ range: Range<Int>
    ) -> Step {
        var step = stage.step(id, rowsOf: source, range)
        step.hashes = Array(hashes(stage, id, rowsOf: source, range.upperBound)[range])
        step.rows = []
        return step
    }

    /// Submits a hashed step and returns its cached output, or nil if that is not cached.
    private func ask(_ stage: Stage, _ step: Step) -> [UInt8]? {
        stage.engine.submit(step)
        var (output, answerCount) = ([UInt8]?.none, 0)
        while stage.engine.runRound({ answer in
            answerCount += 1
            if case .computed(var done, let bytes, _) = answer {
                done.cachedRowCount = 0
                #expect(done == step)
                output = bytes
                #expect(bytes != nil)
            } else if case .rowsNotKnown(step) = answer {
                output = nil
            } else {
                Issue.record("another answer")
            }
        }) == .again {}
        #expect(answerCount == 1)
        return output
    }

    private func isKnown(_ stage: Stage, _ step: Step) -> Bool { ask(stage, step) != nil }

    /// A stage that has cached 160 tokens of request 1.
    private func stage() throws -> Stage {
        let stage = try Stage(keepTime: .seconds(600))
        #expect(try !stage.open(request(1)))
        _ = try stage.run(request(1), 0..<160)
        stage.engine.close(request(1))
        return stage
    }

    @Test func `need not come where they were kept, however they are cut`() throws {
        let (stage, alone) = (try stage(), try Stage())
        try alone.open(request(1))
        let expected = try alone.run(request(1), 0..<170)
        let rowByteCount = stage.shape.hiddenSize * 4
        let before = stage.engine.counters.rowsRun
        #expect(try stage.open(request(2)))
        var output: [UInt8] = []
        for range in [0..<32, 32..<40, 40..<133, 133..<160] {
            output += try #require(
                ask(stage, named(stage, request(2), rowsOf: request(1), range)))
        }
        #expect(output == Array(expected[..<(160 * rowByteCount)]))
        #expect(stage.engine.counters.rowsRun == before)
        // The request continues with ordinary activations.
        let rest = stage.engine.run(stage.step(request(2), rowsOf: request(1), 160..<170))
        #expect(try #require(rest).output == Array(expected[(160 * rowByteCount)...]))
    }

    @Test func `are asked for where one of them was not kept, and nothing is lost by it`() throws {
        let (stage, alone) = (try stage(), try Stage())
        try stage.open(request(2))
        #expect(isKnown(stage, named(stage, request(2), rowsOf: request(1), 0..<96)))
        // The stage has never seen the last two tokens.
        #expect(!isKnown(stage, named(stage, request(2), rowsOf: request(1), 96..<162)))
        #expect(!isKnown(stage, named(stage, request(2), rowsOf: request(3), 96..<128)))
        let output = stage.engine.run(stage.step(request(2), rowsOf: request(1), 96..<162))
        try alone.open(request(1))
        let expected = try alone.run(request(1), 0..<162)
        #expect(
            try #require(output).output == Array(expected[(96 * stage.shape.hiddenSize * 4)...]))
    }

    @Test func `are not found by another entry, nor by one with other layers`() throws {
        let stage = try stage()
        let other = request(2, entry: 2)
        #expect(try !stage.open(other))
        #expect(!isKnown(stage, named(stage, other, rowsOf: request(1), 0..<32)))
        // Knowing the other client's hashes does not help.
        var step = named(stage, request(1), rowsOf: request(1), 0..<32)
        step.request = other
        #expect(!isKnown(stage, step))
        let fewer = try stage.engine.open(
            request(3), model: stage.model, layers: LayerRange(0, 2),
            hiddenSize: stage.shape.hiddenSize, positionLimit: 100)
        #expect(!fewer)
        #expect(!isKnown(stage, named(stage, request(3), rowsOf: request(1), 0..<32)))
    }

    @Test func `are given up like others where the owner is back`() throws {
        let stage = try stage()
        try stage.open(request(2))
        stage.engine.abandon(at: SystemClock.now())
        let step = named(stage, request(2), rowsOf: request(1), 0..<32)
        stage.engine.submit(step)
        var answers: [StageResult] = []
        _ = stage.engine.runRound { answers.append($0) }
        guard case .computed(step, output: nil, _)? = answers.first, answers.count == 1 else {
            Issue.record("a step was run")
            return
        }
        stage.engine.abandon(at: nil)
        #expect(isKnown(stage, step))
    }
}
