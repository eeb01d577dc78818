import Checkpoints
import Foundation
import Primitives
import Synchronization
import Tensors
import TestFigures
import TestVectors
import Testing
import Transformers

/// Runs no part of a loop, and counts the work that each thread of a pool would do: first the parts
/// of its own range, and then those that it can steal.
private final class CountingPool: ParallelFor {
    let threadCount: Int
    /// The time of the first thread for a unit of work. The others take 1.
    private let slowness: Double
    private let sums = Mutex((time: 0.0, work: 0.0))

    init(threadCount: Int, slowness: Double = 1) {
        (self.threadCount, self.slowness) = (threadCount, slowness)
    }

    /// The time until the last thread of each loop is done, over that of a perfect division.
    var imbalance: Double {
        sums.withLock { $0.time / $0.work } * (Double(threadCount - 1) + 1 / slowness)
    }

    func run(partCount: Int, work: Int, isLocal: Bool, _ part: @Sendable (Int) -> Void) {
        run(
            partCount: partCount, work: work, isLocal: isLocal,
            workOfPart: { _ in work / partCount }, part)
    }

    func run(
        partCount: Int, work: Int, isLocal: Bool, workOfPart: (Int) -> Int,
        _ part: @Sendable (Int) -> Void
    ) {
        guard threadCount > 1 else { return }
        var ranges = (0..<threadCount).map {
            partCount * $0 / threadCount..<partCount * ($0 + 1) / threadCount
        }
        var (times, total) = ([Double](repeating: 0, count: threadCount), 0.0)
        for _ in 0..<partCount {
            var thread = 0
            for other in 1..<threadCount where times[other] < times[thread] { thread = other }
            var owner = thread
            while ranges[owner].isEmpty { owner = (owner + 1) % threadCount }
            let work = Double(workOfPart(ranges[owner].removeFirst()))
            times[thread] += work * (thread == 0 ? slowness : 1)
            total += work
        }
        sums.withLock { $0 = ($0.time + (times.max() ?? 0), $0.work + total) }
    }
}

/// Address space for a file, or for zeros that take no memory.
@safe private final class Mapping: @unchecked Sendable {
    private let memory: UnsafeMutableRawBufferPointer

    init(byteCount: Int, of file: FileHandle? = nil) throws {
        let flags = MAP_PRIVATE | MAP_NORESERVE | (file == nil ? MAP_ANONYMOUS : 0)
        let descriptor = file?.fileDescriptor ?? -1
        let base = unsafe mmap(nil, byteCount, PROT_READ | PROT_WRITE, flags, descriptor, 0)
        guard unsafe base != MAP_FAILED else { throw POSIXError(.ENOMEM) }
        unsafe memory = UnsafeMutableRawBufferPointer(start: base, count: byteCount)
    }

    deinit { unsafe munmap(memory.baseAddress, memory.count) }

    var region: Region { unsafe Region(owner: self, bytes: UnsafeRawBufferPointer(memory)) }

    func piece(header: [UInt8]) -> WeightBytes {
        unsafe memory.copyBytes(from: header)
        guard let base = unsafe memory.baseAddress else { preconditionFailure("mmap succeeded") }
        return unsafe WeightBytes(owner: self, base: base, byteCount: memory.count)
    }
}

/// The shapes of the models in Tests/Published that generate text, without repetitions.
private enum PublishedShapes {
    static let file = "published-shapes.json"

    /// Regenerates the file first, if `BORED_PUBLISHED` is the directory of `published.py --keep`.
    static func names() throws -> [String] {
        if let root = ProcessInfo.processInfo.environment["BORED_PUBLISHED"] { try write(root) }
        return try ByteVectors(file).table.keys.sorted()
    }

    private static func write(_ root: String) throws {
        var shapes: [String: String] = [:]
        for path in try FileManager.default.subpathsOfDirectory(atPath: root).sorted() {
            let names = path.split(separator: "/")
            guard names.count == 2, let shape = try? ModelShape(open(root + "/" + path)),
                !shape.isEncoder, !shapes.values.contains(hexadecimal(shape.encoded))
            else { continue }
            shapes[String(names[1])] = hexadecimal(shape.encoded)
        }
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.prettyPrinted, .sortedKeys]
        try (encoder.encode(shapes) + [10]).write(to: VectorFiles.url(file))
    }

    private static func open(_ directory: String) throws -> Checkpoint {
        let names = try FileManager.default.contentsOfDirectory(atPath: directory).sorted()
        let files = try names.filter { $0.hasSuffix(".gguf") || SafetensorsDirectory.isWanted($0) }
            .map { name in
                let file = try FileHandle(forReadingFrom: URL(filePath: directory + "/" + name))
                let mapping = try Mapping(byteCount: Int(file.seekToEnd()), of: file)
                return NamedRegion(name: name, region: mapping.region)
            }
        let parts = files.filter { $0.name.hasPrefix("model") && $0.name.hasSuffix(".gguf") }
        guard parts.isEmpty else { return try GGUF.open(parts) }
        return try SafetensorsDirectory.open(files, name: "published")
    }
}

/// The first six layers of a model, enough for the usual patterns of layers, and one request.
private struct DryRun: ~Copyable {
    static let promptRowCount = 64

    private let forward: Forward
    private let layers: [LayerWeights]
    private let cache: RequestKVCache
    private var hidden: FloatBuffer
    private var scratch: ForwardScratch

    init(_ shape: ModelShape, positionCount: Int) throws {
        let range = LayerRange(0, min(6, shape.layerCount))
        let formats = WeightFormats(all: .q8)
        layers = try range.range.map { layer in
            let layout = PieceLayout.layer(layer, of: shape, formats: formats)
            let piece = try Mapping(byteCount: layout.byteCount).piece(header: layout.header)
            return try LayerWeights(piece, layer: layer, shape: shape)
        }
        let capacity = min(shape.contextLength, positionCount + 2_048)
        forward = Forward(shape: shape, kernels: fastestKernels, positionCountMaximum: capacity)
        cache = RequestKVCache(shape: shape, layers: range, capacity: capacity)
        hidden = FloatBuffer(count: Self.promptRowCount * shape.rowSize)
        scratch = ForwardScratch(shape: shape, rowCountMaximum: Self.promptRowCount)
        while cache.positionCount < capacity - 2_048 {
            _ = imbalance(rowCount: Self.promptRowCount, CountingPool(threadCount: 1))
        }
    }

    mutating func imbalance(rowCount: Int, _ pool: CountingPool) -> Double {
        let batch = [Segment(cache: cache, rowCount: rowCount)]
        forward.run(layers, hidden: &hidden, batch: batch, scratch: &scratch, pool: pool)
        return pool.imbalance
    }
}

@Suite(.slow) struct `the work of a step at 8,192 tokens` {
    /// A single token's matmul can't be divided more finely than by panels of 32 outputs. The first
    /// two models have 18 in most matrices, and the others have matrices of one.
    private let narrowModels = [
        "SmolLM2-135M-Instruct": 1.45, "SmolVLM-256M-Instruct": 1.45, "deepseek-v4-gguf": 1.17,
        "Qwen3.8-Flash-Next-GGUF": 1.18,
    ]

    @Test(arguments: try PublishedShapes.names())
    func `is divided evenly among 2 to 16 threads`(model: String) throws {
        let shape = try ModelShape(decoding: ByteVectors(PublishedShapes.file)[model])
        var run = try DryRun(shape, positionCount: 8_192)
        for rowCount in [1, DryRun.promptRowCount] {
            let limit = rowCount == 1 ? narrowModels[model] ?? 1.15 : 1.15
            for count in 2...16 {
                let imbalance = run.imbalance(rowCount: rowCount, CountingPool(threadCount: count))
                #expect(imbalance <= limit, "\(rowCount) tokens on \(count) threads")
            }
            // If each thread had a fixed share, this would be 1.875.
            let slow = run.imbalance(rowCount: rowCount, CountingPool(threadCount: 8, slowness: 2))
            #expect(slow <= limit + 0.25, "\(rowCount) tokens with a thread at half speed")
        }
    }
}
