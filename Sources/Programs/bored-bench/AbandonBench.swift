import Platform
import Primitives
import Tensors
import Transformers

/// Measures how quickly a running step stops after it is canceled because the machine's owner has
/// returned.
enum AbandonBench {
    /// Returns the shape of two layers of a 1B model, for timing how fast a step is canceled. Two
    /// are enough, because every layer checks for cancellation equally often.
    private static func shape() throws -> ModelShape {
        try ModelShape(
            .init(
                architecture: .llama, layerCount: 2, hiddenSize: 2_048, vocabularySize: 512,
                contextLength: 4_096, norms: .init(epsilon: 1e-5),
                attention: .init(headCount: 32, keyValueHeadCount: 8, headSize: 64),
                rotation: .init(base: 10_000), feedForward: .init(size: 8_192),
                head: .init(isTied: true)))
    }

    static func run() throws {
        let shape = try shape()
        let model = RandomModel.make(shape: shape, seed: 1)
        let rowCount = Limits.rowsPerStep
        let ids = (0..<rowCount).map { $0 % shape.vocabularySize }
        for threadCount in [1, 2] {
            let pool = try ThreadPool(threadCount: threadCount)
            var run = LocalRun(
                model, kernels: Kernels(level: .detected), positionCount: shape.contextLength,
                rowCountMaximum: rowCount)
            let whole = seconds { run.append(ids[...], pool: pool) }
            var late: [Double] = []
            for index in 0..<60 {
                let moment =
                    SystemClock.now()
                    + .microseconds(
                        Int(whole * 1e6) * (index + 1) / 64)
                pool.abandon(at: moment)
                run.append(ids[...], pool: pool)
                late.append(SystemClock.now().since(moment).seconds)
                pool.resume()
                run.truncate(to: rowCount)
            }
            report(
                "canceling a step of \(rowCount) tokens, threads: \(threadCount)",
                "stopped after \(rounded(1e3 * median(late))) ms, at most "
                    + "\(rounded(1e3 * (late.max() ?? 0))) ms, out of \(rounded(1e3 * whole)) ms"
            )
        }
    }
}
