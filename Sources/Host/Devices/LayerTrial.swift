import Platform
public import Primitives
public import Tensors
import Transformers

/// A comparison of a GPU with the CPU on whole layers with random weights, for one batch size.
public struct LayerTrial: Sendable {
    public enum Kind: String, CaseIterable, Sendable {
        case dense
        case experts
    }

    public let kind: Kind
    public let rowCount: Int
    /// The best time for one layer.
    public private(set) var deviceSeconds = Double.infinity
    public private(set) var processorSeconds = Double.infinity
    /// The number of requests to the driver for one layer.
    public private(set) var roundTripCount = 0.0

    /// Times a token and then a prompt. Throws if the GPU's bits differ from the CPU's, or if it
    /// leaves any of the work to the CPU.
    public static func run(
        _ kind: Kind, format: WeightFormat, on device: Device, beside kernels: Kernels,
        pool: some ParallelFor
    ) throws(DeviceError) -> [LayerTrial] {
        let model = RandomModel.make(
            shape: shape(kind, isFullSize: device.description.isGraphicsCard), seed: 1,
            formats: WeightFormats(all: format))
        var trials = [1, DeviceSettings.trialRowCount].map { LayerTrial(kind: kind, rowCount: $0) }
        for index in trials.indices { try trials[index].measure(model, device, kernels, pool) }
        return trials
    }

    private mutating func measure(
        _ model: LocalModel, _ device: Device, _ kernels: Kernels, _ pool: some ParallelFor
    ) throws(DeviceError) {
        let (ids, layerCount) = (ArraySlice(0..<rowCount), Double(model.shape.layerCount))
        let (declinedCount, offloading) = (
            device.declinedCount, Kernels(level: kernels.level, device: device)
        )
        var results = Set<[UInt32]>()
        for kernels in [offloading, kernels] {
            var run = LocalRun(
                model, kernels: kernels, positionCount: rowCount, rowCountMaximum: rowCount)
            for _ in 0..<(rowCount == 1 ? 20 : 3) {
                run.truncate(to: 0)
                let (before, start) = (device.roundTripCount, SystemClock.now())
                run.append(ids, pool: pool)
                let seconds = SystemClock.now().since(start).seconds / layerCount
                results.insert(run.hiddenRows(rowCount).map(\.bitPattern))
                if kernels.device == nil {
                    processorSeconds = min(processorSeconds, seconds)
                } else {
                    deviceSeconds = min(deviceSeconds, seconds)
                    roundTripCount = Double(device.roundTripCount - before) / layerCount
                }
            }
        }
        guard results.count == 1 else {
            throw DeviceError("is not bit-identical to the CPU in whole layers")
        }
        guard device.declinedCount == declinedCount else {
            throw DeviceError("failed or ran out of memory in whole layers")
        }
    }

    /// At full size, the layers are those of Llama 3 8B, and of Qwen3 30B-A3B with a quarter of its
    /// experts. A token then reads more weights than most caches hold.
    private static func shape(_ kind: Kind, isFullSize: Bool) -> ModelShape {
        let (width, innerWidth) =
            !isFullSize ? (256, 256) : kind == .dense ? (4_096, 14_336) : (2_048, 768)
        var feedForward = ModelShape.FeedForward(size: innerWidth)
        var attention = ModelShape.Attention(
            headCount: 32, keyValueHeadCount: kind == .dense ? 8 : 4,
            headSize: isFullSize ? 128 : 16)
        if kind == .experts {
            (feedForward.experts.count, feedForward.experts.usedCount) = (isFullSize ? 32 : 9, 8)
            attention.normsHeads = true
        }
        let shape = try? ModelShape(
            .init(
                architecture: kind == .dense ? .llama : .qwen3moe, layerCount: isFullSize ? 4 : 1,
                hiddenSize: width, vocabularySize: DeviceSettings.trialRowCount, contextLength: 256,
                norms: .init(epsilon: 1e-5), attention: attention, rotation: .init(base: 10_000),
                feedForward: feedForward))
        guard let shape else { preconditionFailure("the shapes are constants") }
        return shape
    }
}
