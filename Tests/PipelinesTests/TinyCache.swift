import Pipelines
import Primitives

/// A fake model with a KV cache: each token's output depends on all earlier tokens.
struct TinyCache {
    let layers: LayerRange
    private(set) var position = 0
    private var pasts: [UInt64]
    /// The layers' states after each position.
    private var history: [[UInt64]] = []
    /// The running step and those queued behind it.
    var steps: [Step] = []
    /// The prefix hashes so far; nil once they are unknown.
    private var hashes: PrefixHashes?

    init(layers: LayerRange, hashes: PrefixHashes? = nil) {
        self.layers = layers
        self.hashes = hashes
        pasts = Array(repeating: 7, count: layers.count)
    }

    mutating func run(_ rows: [UInt8], _ rowByteCount: Int) -> [UInt8] {
        var output = rows
        for start in stride(from: 0, to: rows.count, by: rowByteCount) {
            for (index, layer) in layers.range.enumerated() {
                var past = pasts[index] &+ UInt64(layer)
                for byte in output[start..<start + rowByteCount] {
                    past = (past ^ UInt64(byte)) &* 0x0000_0100_0000_01B3
                }
                pasts[index] = past
                var random = SeededRandom(seed: past)
                for byte in start..<start + rowByteCount {
                    output[byte] = UInt8(truncatingIfNeeded: random.next())
                }
            }
            position += 1
            history.append(pasts)
        }
        return output
    }

    mutating func truncate(to count: Int) {
        history.removeLast(position - count)
        position = count
        hashes?.truncate(to: count)
        pasts = history.last ?? Array(repeating: 7, count: layers.count)
    }

    /// Exports eight bytes per layer and position; nil if the positions are not in the cache.
    func bytes(of positions: Range<Int>) -> [UInt8]? {
        guard positions.upperBound <= history.count else { return nil }
        return history[positions].flatMap { pasts in
            pasts.flatMap { past in (0..<8).map { UInt8(truncatingIfNeeded: past >> (8 * $0)) } }
        }
    }

    /// Imports positions from another cache. Returns the new end, or nil on failure.
    mutating func append(_ bytes: [UInt8], at start: Int) -> Int? {
        let size = 8 * layers.count
        guard start == position, !bytes.isEmpty, bytes.count % size == 0 else { return nil }
        for first in stride(from: 0, to: bytes.count, by: size) {
            pasts = (0..<layers.count).map { layer in
                (0..<8).reduce(UInt64(0)) {
                    $0 | UInt64(bytes[first + 8 * layer + $1]) << (8 * $1)
                }
            }
            history.append(pasts)
            position += 1
        }
        hashes = nil
        return position
    }
}

/// A prefix cache entry: a token's output, and the layers' states after it.
struct KeptRow {
    var output: [UInt8]
    var pasts: [UInt64]
}

/// Prefix caching.
extension TinyCache {
    /// Caches the output of the step that has just run, keyed by its prefix hashes.
    mutating func keep(_ output: [UInt8], of step: Step, in kept: inout [Digest: KeptRow]) {
        guard hashes?.digests.count == step.position else { return hashes = nil }
        hashes?.add(step)
        for (row, name) in (hashes?.digests[step.position...] ?? []).enumerated() {
            let bytes = output[
                row * PipelineNetwork.rowByteCount..<(row + 1) * PipelineNetwork.rowByteCount]
            kept[name] = KeptRow(output: Array(bytes), pasts: history[step.position + row])
        }
    }

    /// Completes a hashed step from the prefix cache. On a miss, returns nil and changes nothing.
    mutating func take(_ step: Step, of kept: [Digest: KeptRow]) -> [UInt8]? {
        let rows = step.hashes.compactMap { kept[$0] }
        guard rows.count == step.rowCount, hashes?.digests.count == position else { return nil }
        hashes?.add(step)
        history += rows.map(\.pasts)
        position += rows.count
        pasts = history.last ?? pasts
        return rows.flatMap(\.output)
    }
}

extension TinyCache {
    /// Runs `rows` and returns the outputs of the last `outputCount` tokens.
    mutating func run(_ rows: [UInt8], outputCount: Int) -> [UInt8] {
        run(rows, PipelineNetwork.rowByteCount).suffix(outputCount * PipelineNetwork.rowByteCount)
    }
}
