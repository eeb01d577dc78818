import Groups
import Platform
import Primitives
import Tensors

/// Reads the weights that a helper will probably need next into the CPU's cache, while its results
/// and the leader's next request are on the wire. Every token has the same order of matmuls, except
/// for experts.
struct WeightPrefetcher {
    /// The most bytes that each thread reads ahead, which its core's cache holds, and those that it
    /// reads between two looks at the socket.
    private static let (byteLimit, stepByteCount) = (512 << 10, 64 << 10)

    /// The weights that last followed each matmul, in a hash table without probing.
    private var successors = [PanelMatrix?](repeating: nil, count: 4_093)
    private var slot = 0
    private var next: PanelMatrix?
    private var readByteCount = 0

    /// Notes a request's first matmul and the helper's slice of its weights.
    mutating func note(_ slice: PanelMatrix, of matmul: Matmul) {
        successors[slot] = slice
        slot = (matmul.piece * 97 + matmul.byteOffset / 64) % successors.count
        (next, readByteCount) = (successors[slot], 0)
    }

    /// Reads a little further. Returns false if there is nothing to read.
    mutating func advance(_ kernels: Kernels, _ pool: ThreadPool) -> Bool {
        guard let next else { return false }
        let left = next.byteRange.prefix(pool.threadCount * Self.byteLimit).dropFirst(readByteCount)
        guard !left.isEmpty else { return false }
        pool.run(partCount: pool.threadCount) { index in
            let part = left.dropFirst(index * Self.stepByteCount).prefix(Self.stepByteCount)
            if !part.isEmpty { _ = kernels.readProbe(next.bytes, range: part) }
        }
        readByteCount += pool.threadCount * Self.stepByteCount
        return true
    }
}
