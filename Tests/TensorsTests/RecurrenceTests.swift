import Foundation
import Tensors
import Testing

/// The test vectors that `Scripts/conformance/exact_1.py` computed for recurrent layers.
private struct StateVectors: Decodable {
    struct Convolution: Decodable {
        var taps, width, rows: Int
        var x, weights, y: String
    }
    struct DeltaNet: Decodable {
        var size, rows: Int
        var queries, keys, values, decays, rates, y, state: String
    }

    var convolution: Convolution
    var deltaNet: DeltaNet

    static func load() throws -> StateVectors {
        let file = URL(filePath: #filePath).deletingLastPathComponent()
            .appending(path: "../Vectors/exact-1.json")
        return try JSONDecoder().decode(StateVectors.self, from: Data(contentsOf: file))
    }
}

private func numbers(_ text: String) -> [Float] {
    text.split(separator: " ").map { Float(bitPattern: UInt32($0, radix: 16) ?? 0) }
}

@Suite struct `a layer with a state` {
    private let levels = KernelLevel.allCases.filter(\.isSupported)

    /// Runs the rows both in a single step and one at a time.
    @Test func `convolves rows to the bits of the vectors`() throws {
        let given = try StateVectors.load().convolution
        let (x, expected) = (numbers(given.x), numbers(given.y).map(\.bitPattern))
        let earlierCount = (given.taps - 1) * given.width
        for level in levels {
            for count in [1, 2, given.rows] {
                var old = FloatBuffer(count: earlierCount)
                var new = FloatBuffer(count: earlierCount)
                var all: [UInt32] = []
                for first in stride(from: 0, to: given.rows, by: count) {
                    var rows = buffer(
                        Array(x[(first * given.width)...].prefix(count * given.width)))
                    Kernels(level: level).convolve(
                        &rows, layout: RowLayout(stride: given.width), rowCount: count,
                        width: given.width, weights: vector(numbers(given.weights)), before: old,
                        after: &new, offset: 0, pool: SerialFor())
                    swap(&old, &new)
                    all += rows.array().map(\.bitPattern)
                }
                #expect(all == expected, "\(level), \(count) rows at once")
            }
        }
    }

    @Test func `is read and corrected to the bits of the vectors`() throws {
        let given = try StateVectors.load().deltaNet
        let (size, rowCount) = (given.size, given.rows)
        let parts = [given.queries, given.keys, given.values].map(numbers)
        let rows = (0..<rowCount).flatMap { row in
            parts.flatMap { $0[row * size..<(row + 1) * size] }
        }
        let rates = zip(numbers(given.decays), numbers(given.rates)).flatMap { [$0, $1] }
        let heads = Kernels.DeltaHeads(keyHeads: [0], keyHeadCount: 1, headSize: size)
        for level in levels {
            // The state may start at any offset in its buffer.
            for (count, offset) in [(1, 0), (1, 3), (rowCount, 0)] {
                var old = FloatBuffer(count: offset + size * size)
                var new = FloatBuffer(count: offset + size * size)
                var output = FloatBuffer(count: rowCount * size)
                for first in stride(from: 0, to: rowCount, by: count) {
                    Kernels(level: level).readStates(
                        buffer(rows), layout: RowLayout(stride: 3 * size).advanced(by: first),
                        rates: buffer(rates), firstRow: first, rowCount: count, heads: heads,
                        before: old, after: &new, offset: offset, into: &output,
                        outputLayout: RowLayout(stride: size).advanced(by: first),
                        pool: SerialFor())
                    swap(&old, &new)
                }
                #expect(output.array().map(\.bitPattern) == numbers(given.y).map(\.bitPattern))
                let state = old.array().dropFirst(offset).map(\.bitPattern)
                #expect(state == numbers(given.state).map(\.bitPattern))
            }
        }
    }
}
