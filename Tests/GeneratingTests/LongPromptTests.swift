import Chats
import Generating
import MeshNode
import Pipelines
import Primitives
import Testing
import TextGeneration

@Suite struct `a client with a long prompt` {
    private let slower = ReadingChain([], returnCount: 0)

    private func expertStep(_ microseconds: [UInt32], rowsPerSecond: Int) -> Int? {
        var steps = ExpertSteps(expertCount: 128, usedCount: 8, rowByteCount: 8_192)
        steps?.note(stageMicroseconds: microseconds, rowCount: 1)
        return steps?.rowCount(
            left: 300, stageCount: 2, rowsPerSecond: rowsPerSecond, mayHaveSlowLink: true)
    }

    @Test func `takes large steps for experts unless the stages wait for a link`() {
        #expect(expertStep([4_000, 4_000], rowsPerSecond: 240) == 96)
        #expect(expertStep([4_000, 4_000], rowsPerSecond: 100) == nil)
        #expect(expertStep([], rowsPerSecond: 0) == nil)
    }

    @Test(arguments: [(896, false), (0, true)])
    func `undoes a move that has lost its cache`(restoredCount: Int, isUndone: Bool) {
        var moves = ChainMoves(isKept: true)
        moves.move(from: [], to: slower, readCount: 1_000, leftCount: 2_000)
        #expect((moves.takeFallback(restoredCount: restoredCount) != nil) == isUndone)
        #expect(moves.takeLook(readCount: 1_000, leftCount: 2_000, at: .origin) != isUndone)
        #expect((moves.takeReturn(from: [], readCount: 3_000) == nil) == isUndone)
    }

    @Test func `keeps a move that has lost only the last block's start`() {
        var moves = ChainMoves(isKept: true)
        moves.move(from: [], to: slower, readCount: 1_000, leftCount: 200)
        #expect(moves.takeFallback(restoredCount: 896) == nil)
    }

    @Test func `times the tokens that a chain computes, but not those that it restores`() {
        var moves = ChainMoves(isKept: true)
        var times: [Interval] = []
        for (restoredCount, start) in [(0, Instant.origin), (8_000, .origin + .seconds(9))] {
            _ = moves.takeFallback(restoredCount: restoredCount)
            for step in 0...2 {
                let (count, now) = (restoredCount + 50 * step, start + .seconds(step))
                _ = moves.takeLook(readCount: count, leftCount: 2_000, at: now)
                times.append(moves.tokenTime(readCount: count, at: now))
            }
        }
        #expect(times == [0, 20, 20, 0, 20, 20].map(Interval.milliseconds))
    }

    @Test func `moves back only once the response is long enough`() {
        var moves = ChainMoves(isKept: true)
        moves.move(from: [], to: ReadingChain([], returnCount: 50), readCount: 0, leftCount: 2_000)
        let returns = (2_000..<2_100).filter { moves.takeReturn(from: [], readCount: $0) != nil }
        #expect(returns == [2_050])
    }

    @Test func `moves only early if nothing is kept, and never back`() {
        var moves = ChainMoves(isKept: false)
        let looks = [1_000, 100].map {
            moves.takeLook(readCount: $0, leftCount: 2_000, at: .origin)
        }
        moves.move(from: [], to: slower, readCount: 100, leftCount: 2_000)
        #expect(looks == [false, true] && moves.takeReturn(from: [], readCount: 2_100) == nil)
    }

    /// The first thousand tokens cost 1.5 million multiply-adds, and the second 2.5 million.
    @Test func `expects later tokens to take longer`() {
        var forecast = ReadingForecast([LayerWork(weightCount: 1_000, attentionCount: 1)])
        let texts = [(0, 0), (90, 1), (1_000, 15)].map {
            forecast.progress($0, of: 2_000, at: .origin + .seconds($1))?.text
        }
        #expect(texts == [nil, nil, "reading 1000 of 2000 tokens, 25 s left"])
    }
}
