internal import Identity
internal import MeshNode
internal import Pipelines
internal import Primitives
internal import Wire

/// A model whose layers are cheap hash functions instead of matmuls. Its output is wrong if any
/// layer is skipped, repeated, reordered, run at the wrong position or run on the wrong KV cache.
struct SimulatedModel: Sendable {
    let manifest: SignedManifest
    let hiddenSize: Int
    /// The layer sizes of the real model that a simulated model stands for, or nil if its layers
    /// have negligible size.
    let size: ModelSize?
    /// The disk status of each model piece at a simulated node that has yet to download it: all
    /// chunks but the last count as present.
    let lackingPieces: [PieceStatus]

    init(layerCount: Int, hiddenSize: Int, name: String, keys: NodeKeys) {
        let pieces = (0...layerCount).map { index in
            let digest = Digest.of([UInt8(index & 255), UInt8(index >> 8)], for: .chunk)
            return PieceEntry(byteCount: 4_096, root: PieceEntry.root(of: [digest]))
        }
        let manifest = ModelManifest(
            name: name, license: "none", layerCount: layerCount, hiddenSize: hiddenSize,
            shape: [], pieces: pieces)
        self.manifest = SignedManifest(manifest, keys: keys)
        self.hiddenSize = hiddenSize
        size = nil
        lackingPieces = []
    }

    /// Creates a simulated model with realistic layer sizes. Only the last few bytes of each piece
    /// actually exist.
    init(_ size: ModelSize, hiddenSize: Int, keys: NodeKeys) {
        var (pieces, statuses) = ([PieceEntry](), [PieceStatus]())
        for (index, bytes) in ([size.endsByteCount] + size.layerByteCounts).enumerated() {
            let (last, wholeCount) = (
                Self.lastChunk(ofPiece: index), Int(bytes) / Limits.chunkByteCount
            )
            let digests =
                Array(repeating: Digest(.zero), count: wholeCount) + [Digest.of(last, for: .chunk)]
            pieces.append(
                PieceEntry(
                    byteCount: UInt64(wholeCount * Limits.chunkByteCount + last.count),
                    root: PieceEntry.root(of: digests)))
            statuses.append(
                .partial(chunkDigests: digests, presentChunks: Array(0..<wholeCount)))
        }
        lackingPieces = statuses
        let manifest = ModelManifest(
            name: size.name, license: "none", layerCount: size.layerByteCounts.count,
            hiddenSize: hiddenSize, shape: [], pieces: pieces)
        self.manifest = SignedManifest(manifest, keys: keys)
        self.hiddenSize = hiddenSize
        self.size = size
    }

    static func lastChunk(ofPiece index: Int) -> [UInt8] {
        [UInt8(index & 255), UInt8(index >> 8)]
    }

    func chunkDigests(ofPiece index: Int) -> [Digest] {
        guard case .partial(let digests, _) = lackingPieces[index] else { return [] }
        return digests
    }

    var digest: Digest { manifest.manifest.digest }
    var layerCount: Int { manifest.manifest.layerCount }

    /// Runs a range of a simulated model's layers over some activations, continuing from a KV
    /// cache, and returns the output.
    static func run(
        _ layers: LayerRange, over rows: [UInt8], rowByteCount: Int, cache: inout SimulatedCache
    ) -> [UInt8] {
        var output = rows
        cache.beginStep()
        for start in stride(from: 0, to: rows.count, by: rowByteCount) {
            for layer in layers.range {
                var seed = cache.state(of: layer) ^ UInt64(cache.position) << 40 ^ UInt64(layer)
                for index in start..<start + rowByteCount {
                    seed = (seed ^ UInt64(output[index])) &* 0x0000_0100_0000_01B3
                }
                var random = SeededRandom(seed: seed)
                cache.append(random.next(), to: layer)
                for index in start..<start + rowByteCount {
                    output[index] = UInt8(truncatingIfNeeded: random.next())
                }
            }
            cache.endRow()
        }
        return output
    }
}

/// A simulated KV cache, which stores one running hash per layer of all the tokens processed so
/// far.
struct SimulatedCache: Sendable {
    let layers: LayerRange
    private(set) var position = 0
    private var states: [UInt64]
    /// Snapshots of a simulated KV cache at its latest positions, and at the start of the last
    /// step. They allow a rewind when a step is canceled or rerun, or when draft tokens are
    /// rejected.
    private var marks: [(position: Int, states: [UInt64])] = []

    /// The step that a simulated stage is computing for a request, followed by the steps queued
    /// behind it.
    private var steps: [Step] = []
    /// The hashes that identify a request's tokens so far in the prefix cache, or nil once they are
    /// unknown.
    private var hashes: PrefixHashes?

    init(layers: LayerRange, hashes: PrefixHashes? = nil) {
        self.layers = layers
        self.hashes = hashes
        states = Array(repeating: 0xCBF2_9CE4_8422_2325, count: layers.count)
    }

    mutating func beginStep() {
        marks.removeAll { !(position - Limits.shortStepRowCount..<position).contains($0.position) }
        marks.append((position, states))
    }

    mutating func endRow() {
        position += 1
        if marks.count < 2 * Limits.shortStepRowCount { marks.append((position, states)) }
    }

    /// Rewinds a simulated KV cache to a recent position. Returns false if there is no snapshot for
    /// that position.
    mutating func rewind(to position: Int) -> Bool {
        guard position != self.position else { return true }
        guard let mark = marks.first(where: { $0.position == position }) else { return false }
        (self.position, states) = mark
        return true
    }

    /// Queues a request's step at a simulated stage, and returns true if it can start immediately.
    mutating func queue(_ step: Step) -> Bool {
        steps.append(step)
        return steps.count == 1
    }

    /// Removes a finished step from a simulated stage's queue, and returns the request's next step
    /// to run.
    mutating func next(after step: Step) -> Step? {
        guard steps.first == step else { return nil }
        steps.removeFirst()
        return steps.first
    }

    /// Serializes a simulated KV cache as of position `end`, for migration. Returns nil unless
    /// `end` is the current position or has a snapshot.
    func bytes(at end: Int) -> [UInt8]? {
        var copy = self
        guard copy.rewind(to: end) else { return nil }
        copy.beginStep()
        return copy.marks.flatMap { [UInt64($0.position)] + $0.states }.flatMap { number in
            (0..<8).map { UInt8(truncatingIfNeeded: number >> (8 * $0)) }
        }
    }

    /// Replaces a simulated KV cache with a serialized one from another node. Returns the new
    /// position, or nil if the bytes are malformed.
    mutating func take(_ bytes: [UInt8]) -> Int? {
        let width = layers.count + 1
        guard !bytes.isEmpty, bytes.count % (8 * width) == 0 else { return nil }
        let numbers = stride(from: 0, to: bytes.count, by: 8).map { first in
            (0..<8).reduce(UInt64(0)) { $0 | UInt64(bytes[first + $1]) << (8 * $1) }
        }
        marks = stride(from: 0, to: numbers.count, by: width).map {
            (Int(numbers[$0]), Array(numbers[$0 + 1..<$0 + width]))
        }
        (position, states) = marks[marks.count - 1]
        hashes = nil
        return position
    }

    // MARK: prefix cache

    /// Adds a step to a simulated request's prefix hashes and returns the step's key in the prefix
    /// cache, or nil if earlier hashes are unknown.
    mutating func key(of step: Step) -> Digest? {
        guard let count = hashes?.digests.count, count >= step.position else { return nil }
        hashes?.truncate(to: step.position)
        hashes?.add(step)
        return hashes?.digests.last.map { Digest.of($0, layers.upper, for: .prefix) }
    }

    /// Returns a prefix cache entry for the step that was just run.
    func kept(_ output: [UInt8], of step: Step) -> KeptStep {
        KeptStep(rowCount: step.rowCount, output: output, states: states)
    }

    /// Advances a simulated KV cache past a step without computing it, by using an entry from the
    /// prefix cache.
    mutating func take(_ kept: KeptStep) {
        beginStep()
        position += kept.rowCount
        states = kept.states
    }

    func state(of layer: Int) -> UInt64 { states[layer - layers.lower] }

    mutating func append(_ value: UInt64, to layer: Int) {
        let index = layer - layers.lower
        states[index] = (states[index] ^ value) &* 0x0000_0100_0000_01B3
    }
}

/// An entry in a simulated prefix cache: a step's output, and the state of each layer after the
/// step.
struct KeptStep: Sendable {
    var rowCount: Int
    /// The output activations for every token of a step in a simulated prefix cache.
    var output: [UInt8]
    var states: [UInt64]
}
