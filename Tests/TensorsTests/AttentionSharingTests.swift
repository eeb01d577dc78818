import Primitives
import Tensors
import Testing

/// One request's cache and queries. Its first pages may belong to another request.
private final class Request {
    static let (queryHeads, heads, keySize, valueSize) = (6, 2, 40, 72)
    var cache: KeyValueCache
    var query: FloatBuffer
    var output: FloatBuffer
    let rowCount: Int

    init(
        _ format: CacheFormat, after other: Request?, sharedPageCount: Int, positionCount: Int,
        rowCount: Int, _ random: inout SeededRandom
    ) {
        let heads = CachedHeads(
            count: Self.heads, keySize: Self.keySize, valueSize: Self.valueSize, format: format)
        cache = KeyValueCache(KeyValueLayout(layers: [heads]), capacity: 1_536)
        for page in other?.cache.pages.prefix(sharedPageCount) ?? [] { cache.add(page) }
        cache.advance(by: cache.pagedCount)
        while cache.pagedCount < positionCount { cache.addPage() }
        let count = positionCount - cache.count
        let (keyWidth, valueWidth) = (Self.heads * Self.keySize, Self.heads * Self.valueSize)
        cache.write(
            layer: 0, keys: buffer((0..<count * keyWidth).map { _ in random.even() }),
            keyLayout: RowLayout(stride: keyWidth),
            values: buffer((0..<count * valueWidth).map { _ in random.even() }),
            valueLayout: RowLayout(stride: valueWidth), rowCount: count, kernels: scalar,
            pool: BackwardFor(threadCount: 3))
        cache.advance(by: count)
        query = buffer((0..<rowCount * Self.queryHeads * Self.keySize).map { _ in random.even() })
        output = FloatBuffer(count: rowCount * Self.queryHeads * Self.valueSize)
        self.rowCount = rowCount
    }

    func prepare(_ rule: AttentionRule, sinks: FloatVector) -> PreparedAttention {
        output.clear(count: output.count)
        return PreparedAttention(
            query: query, queryLayout: RowLayout(stride: Self.queryHeads * Self.keySize),
            rowCount: rowCount, queryHeadCount: Self.queryHeads, cache: cache, layer: 0,
            positionCount: cache.count, rule: rule, sinks: sinks, into: &output)
    }
}

/// Tests that it makes no difference to attention which threads and requests share its work.
@Suite struct `attention that is shared` {
    private let sinks = vector([0.5, -1, 2, 0, 1, -3])

    private func attend(
        _ requests: some Collection<Request>, _ rule: AttentionRule, _ kernels: Kernels,
        threadCount: Int
    ) -> [[UInt32]] {
        var list = AttentionList(capacity: requests.count)
        var count = 0
        for request in requests {
            list.append(request.prepare(rule, sinks: sinks))
            count = Kernels.attentionScratchCount(
                queryHeadCount: Request.queryHeads, cache: request.cache)
        }
        var scratch = buffer(Array(repeating: .nan, count: count))
        kernels.attend(&list, scratch: &scratch, pool: BackwardFor(threadCount: threadCount))
        return requests.map { bits($0.output.array()) }
    }

    @Test(arguments: [CacheFormat.f16, .q8], [nil, 700])
    func `has the same bits on any number of threads`(format: CacheFormat, window: Int?) {
        var random = SeededRandom(seed: 7)
        let rule = AttentionRule(scale: 0.2, window: window)
        for rowCount in [1, 5, 19] {
            let request = Request(
                format, after: nil, sharedPageCount: 0, positionCount: 1_400 + random.below(99),
                rowCount: rowCount, &random)
            let expected = attend([request], rule, scalar, threadCount: 1)
            for level in fastLevels {
                for count in [2, 3, 5, 7, 16, 64] {
                    let result = attend([request], rule, Kernels(level: level), threadCount: count)
                    #expect(result == expected, "\(level), \(rowCount) rows, \(count) threads")
                }
            }
        }
    }

    @Test(arguments: [CacheFormat.f16, .q8], [nil, 150])
    func `has the same bits in a batch with common prefixes`(format: CacheFormat, window: Int?) {
        var random = SeededRandom(seed: 8)
        let rule = AttentionRule(scale: 0.2, window: window)
        let origins = (0..<2).map { _ in
            Request(
                format, after: nil, sharedPageCount: 0, positionCount: 192, rowCount: 1, &random)
        }
        let others = (0..<30).map { index in
            let pageCount = random.below(7)
            return Request(
                format, after: origins[index % 2], sharedPageCount: pageCount,
                positionCount: 32 * pageCount + 3 + random.below(50),
                rowCount: index % 9 == 0 ? 3 : 1, &random)
        }
        let requests = origins + others
        let expected = requests.flatMap { attend([$0], rule, scalar, threadCount: 1) }
        for level in fastLevels + [.scalar] {
            for count in [1, 2, 5, 64] {
                let result = attend(requests, rule, Kernels(level: level), threadCount: count)
                #expect(result == expected, "\(level), \(count) threads")
            }
        }
    }
}
