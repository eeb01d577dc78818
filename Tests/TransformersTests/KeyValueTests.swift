import CAllocations
import Primitives
import Tensors
import TestFigures
import Testing
import Transformers

private let ids = (0..<150).map { ($0 * 29 + 5) % 100 }

/// Runs tokens through all layers of a model and owns the necessary buffers.
private struct Runner: ~Copyable {
    let model: LocalModel
    let forward: Forward
    var scratch: ForwardScratch
    var hidden: FloatBuffer

    init(_ model: LocalModel) {
        self.model = model
        forward = Forward(shape: model.shape, kernels: fastestKernels)
        scratch = ForwardScratch(shape: model.shape, rowCountMaximum: ids.count)
        hidden = FloatBuffer(count: ids.count * model.shape.rowSize)
    }

    mutating func run(_ range: Range<Int>, _ state: RequestKVCache) -> [UInt32] {
        run([(range, state)])[0]
    }

    /// Runs one batch and returns the hidden states of each part.
    mutating func run(_ parts: [(range: Range<Int>, state: RequestKVCache)]) -> [[UInt32]] {
        model.embed(parts.map(\.range), of: ids, into: &hidden)
        forward.run(
            model.layers, hidden: &hidden,
            batch: parts.map { Segment(cache: $0.state, rowCount: $0.range.count) },
            scratch: &scratch, pool: SerialFor())
        var (result, first) = ([[UInt32]](), 0)
        for part in parts {
            let size = model.shape.rowSize
            let end = first + part.range.count
            result.append(hidden.array(first * size..<end * size).map(\.bitPattern))
            first = end
        }
        return result
    }
}

@Suite struct `the memory of a request` {
    @Test func `is promised whole and taken page by page`() throws {
        let shape = try SmallShape.wholePanels.make()
        // A page holds 32 positions of 4 layers with 2 heads of size 16, and values are padded to
        // whole panels.
        let pageByteCount = 32 * 4 * 2 * (16 + 32) * 2
        let pool = KeyValuePool(byteLimit: 5 * pageByteCount)
        let first = try pool.open(shape: shape, layers: shape.layers, capacity: 65)
        #expect(pool.figures.promisedByteCount == 3 * pageByteCount)
        #expect(pool.figures.pageByteCount == 0)
        let refusal = #expect(throws: KeyValueRefusal.self) {
            try pool.open(shape: shape, layers: shape.layers, capacity: 65)
        }
        #expect(refusal?.neededByteCount == 3 * pageByteCount)
        #expect(refusal?.freeByteCount == 2 * pageByteCount)
        first.reserve(rowCount: 33)
        #expect(pool.figures.pageCount == 2 && first.pageCount == 2)
        do {
            let second = try pool.open(
                shape: shape, layers: LayerRange(1, 3), capacity: 128)
            second.reserve(rowCount: 1)
            #expect(pool.freeByteCount == 0 && pool.figures.requestCount == 2)
            #expect(pool.figures.pageByteCount == 2 * pageByteCount + pageByteCount / 2)
        }
        #expect(pool.freeByteCount == 2 * pageByteCount)
        #expect(pool.figures.pageByteCount == 2 * pageByteCount)
    }

    /// Recurrent layers are excluded, because their state migrates by a different path.
    @Test(
        .slow,
        arguments: SmallShape.allCases.filter {
            ![
                .deltaNet, .convolutions, .streams, .mamba, .kimiDelta, .compressed,
                .compressedTwoTerms, .sharedEntries, .looped,
            ].contains($0)
        })
    func `goes to another holder as bytes`(
        small: SmallShape
    ) throws {
        var runner = Runner(try small.model())
        let shape = runner.model.shape
        func make() -> RequestKVCache {
            RequestKVCache(shape: shape, layers: shape.layers, capacity: 100)
        }
        let (whole, cut) = (make(), make())
        let expected = runner.run(0..<100, whole)
        _ = runner.run(0..<70, cut)
        let bytes = cut.bytes(of: 0..<70)
        #expect(bytes.count == 70 * cut.positionByteCount)
        if shape.codingVersion == 1 {
            let numberCount = shape.termCount * shape.layerCount * shape.attention.keyValueSize
            #expect(cut.positionByteCount == numberCount * 4)
        }
        let successor = make()
        let half = 33 * successor.positionByteCount
        #expect(successor.append(bytes: Array(bytes[..<half])))
        #expect(successor.append(bytes: Array(bytes[half...])))
        #expect(successor.positionCount == 70)
        #expect(runner.run(70..<100, successor) == Array(expected[(70 * shape.rowSize)...]))
        #expect(!successor.append(bytes: bytes))
    }
}

@Suite struct `a batch` {
    @Test(.slow, arguments: SmallShape.allCases, [1, 2, 3] as [UInt64])
    func `changes no bit of anybody's rows`(small: SmallShape, seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        var runner = Runner(try small.model())
        let shape = runner.model.shape
        let requestCount = 2 + random.below(5)
        // The same tokens at the same positions, batched differently.
        let alone = RequestKVCache(shape: shape, layers: shape.layers, capacity: 128)
        let expected = runner.run(0..<128, alone)
        let states = (0..<requestCount).map { _ in
            RequestKVCache(shape: shape, layers: shape.layers, capacity: 128)
        }
        while states.contains(where: { $0.positionCount < 128 }) {
            var parts: [(range: Range<Int>, state: RequestKVCache)] = []
            var left = 150
            for state in states where random.below(3) > 0 {
                let start = state.positionCount
                let wanted = random.below(2) == 0 ? 1 : 1 + random.below(40)
                let count = min(wanted, 128 - start, left)
                parts.append((start..<start + count, state))
                left -= count
            }
            guard !parts.isEmpty else { continue }
            for (part, bits) in zip(parts, runner.run(parts)) {
                let numbers =
                    part.range.lowerBound * shape.rowSize..<part.range.upperBound
                    * shape.rowSize
                #expect(bits == Array(expected[numbers]))
            }
        }
    }
}

@Suite struct `a decode step` {
    @Test(.optimized, arguments: SmallShape.allCases) func `allocates nothing`(small: SmallShape)
        throws
    {
        var runner = Runner(try small.model())
        let shape = runner.model.shape
        let states = (0..<3).map { _ in
            RequestKVCache(shape: shape, layers: shape.layers, capacity: 60)
        }
        let batch = states.map { Segment(cache: $0, rowCount: 1) }
        let pool = SerialFor()
        func step(_ runner: inout Runner) {
            runner.forward.run(
                runner.model.layers, hidden: &runner.hidden, batch: batch,
                scratch: &runner.scratch, pool: pool)
        }
        // The first step allocates a page and the scratch memory.
        step(&runner)
        let before = bored_allocation_count()
        let probe = [UInt8](repeating: 1, count: states.count)
        // Verify that allocations are counted, or the check below would be meaningless.
        #expect(bored_allocation_count() > before && probe.count == 3)
        let start = bored_allocation_count()
        for _ in 0..<30 { step(&runner) }
        #expect(bored_allocation_count() == start)
        #expect(states.allSatisfy { $0.positionCount == 31 })
    }
}
