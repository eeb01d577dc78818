public import Primitives

/// Divides a model's layers so that several computers read a prompt at once.
///
/// A generated token waits for every stage in turn, but a prompt's steps follow each other through
/// the chain. So a prompt is as fast as its slowest stage, and every further computer helps.
public struct PromptPipeline: Hashable, Sendable {
    public struct Reader: Hashable, Sendable {
        public var id: NodeID
        /// The layers of which it may run a range, and how many of them.
        public var layers: LayerRange
        public var layerLimit: Int
        /// Its time for one layer, in any unit.
        public var layerTime: Double

        public init(_ id: NodeID, layers: LayerRange, layerLimit: Int = .max, layerTime: Double) {
            (self.id, self.layers, self.layerLimit) = (id, layers, layerLimit)
            self.layerTime = layerTime
        }
    }

    /// Speeds within this factor of the fastest differ by noise more often than not.
    private static let noise = 1.3

    public let stages: [ChainStage]
    private let readers: [Reader]

    /// The pipeline whose slowest stage is fastest, or nil if some layer has no reader. Of readers
    /// that reach equally far, earlier ones come first.
    public init?(layerCount: Int, readers given: [Reader]) {
        let least = given.map(\.layerTime).min() ?? 0
        let readers = given.map { reader in
            var reader = reader
            if reader.layerTime <= least * Self.noise { reader.layerTime = least }
            return reader
        }
        let times = readers.flatMap { reader in
            (1...layerCount).map { Double($0) * reader.layerTime }
        }
        for time in times.sorted() {
            guard let stages = Self.fill(layerCount, readers, within: time) else { continue }
            (self.stages, self.readers) = (stages, readers)
            return
        }
        return nil
    }

    /// Gives the next layers to the reader whose own end soonest, for as long as it has time.
    private static func fill(_ layerCount: Int, _ readers: [Reader], within time: Double)
        -> [ChainStage]?
    {
        var left = readers.filter { $0.layerTime <= time && $0.layerLimit > 0 }
        var (stages, lower) = ([ChainStage](), 0)
        while lower < layerCount {
            guard stages.count < Limits.stepsInFlight,
                let next = left.filter({ $0.layers.contains(lower) }).min(by: {
                    $0.layers.upper < $1.layers.upper
                })
            else { return nil }
            let count = min(
                next.layerLimit, Int(min(time / next.layerTime + 1e-6, Double(layerCount))))
            let layers = LayerRange(lower, min(next.layers.upper, lower + count))
            stages.append(ChainStage(id: next.id, layers: layers))
            left.removeAll { $0.id == next.id }
            lower = layers.upper
        }
        return stages
    }

    /// The time that each reader spends on a token of a chain.
    public func times(of chain: [ChainStage]) -> [Double] {
        readers.map { reader in
            chain.filter { $0.id == reader.id }.reduce(0) {
                $0 + Double($1.layers.count) * reader.layerTime
            }
        }
    }

    /// How many times as fast as another chain the pipeline reads a prompt.
    public func gain(over chain: [ChainStage]) -> Double {
        (times(of: chain).max() ?? 0) / (times(of: stages).max() ?? 1)
    }
}
