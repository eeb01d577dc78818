import Devices
import Pipelines
import Platform
import Primitives
import Tensors
import Trust
import Wire

/// Measures the per-step overhead of rate limiting and transcript hashing. The baseline is the
/// matmuls of one 4-bit layer, the least that a stage ever computes.
enum TrustBench {
    static func run() {
        for hiddenSize in [768, 2_048] {
            let id = RequestID(entry: NodeID(.zero), number: 1)
            let rows = [UInt8](repeating: 1, count: 4 * hiddenSize)
            let step = Step(request: id, index: 0, position: 0, rowCount: 1, rows: rows)
            var (accounts, transcript) = (PeerRateLimiter(), Transcript())
            let keeping = best(of: 200) {
                _ = accounts.admits(
                    .step, byteCount: rows.count, from: Party(id.entry), at: .origin)
                transcript.add(step, output: rows)
            }
            let matrix = PanelMatrix.random(
                .q4K, outputCount: 12 * hiddenSize, inputCount: hiddenSize)
            let x = FloatBuffer(count: hiddenSize)
            var y = FloatBuffer(count: matrix.outputCount)
            var scratch = ProductScratch(rowCount: 1, inputCount: hiddenSize)
            let computing = best(of: 200) {
                Kernels(level: .detected).multiply(
                    matrix, by: x, rowCount: 1, into: &y, scratch: &scratch, pool: SerialFor())
            }
            print(
                "trust, hidden size \(hiddenSize): \(decimal(keeping * 1e6, 1)) µs per step, "
                    + "\(decimal(100 * keeping / computing, 1)) % of one layer")
        }
    }
}
