import Checkpoints
import Primitives
import Tensors

// Mamba-2 layers (Dao and Gu 2024), which Nemotron 3 and Granite 4 mix with attention layers.

extension ModelShape {
    func validate(_ space: Kernels.StateSpace) throws(ModelError) {
        try require(space.headCount, in: 1...Limits.headCount, "Mamba head count")
        try require(space.headSize, in: 16...Limits.headSize, "Mamba head size")
        try require(space.stateSize, in: 8...Limits.headSize, "Mamba state size")
        try require(space.groupCount, in: 1...space.headCount, "Mamba group count")
        try require(
            space.headSize % 16 == 0 && space.stateSize % 8 == 0
                && space.headCount % space.groupCount == 0 && space.inputSize <= Limits.layerWidth
                && recurrence?.deltaNet == nil, "Mamba heads")
    }
}

extension Kernels.StateSpace {
    /// The size of a token's projections: the output gate, the channels of the convolution, and
    /// each head's step size.
    var inputSize: Int { innerSize + mixedSize + headCount }
}

extension ShapeReader {
    /// Reads the parameters of a checkpoint's Mamba-2 layers, or returns nil if it has none.
    func readMamba() throws(CheckpointError) -> ModelShape.Recurrence? {
        let layers = (0..<max(0, shape.layerCount)).map { has("blk.\($0).ssm_in.weight") }
        guard layers.contains(true) else { return nil }
        let count = try metadata.size("ssm.time_step_rank")
        var recurrence = ModelShape.Recurrence(
            rowCount: try metadata.size("ssm.conv_kernel", most: Limits.convolutionRowCount),
            layers: layers, deltaNet: nil)
        recurrence.mamba = .init(
            headCount: count, headSize: try metadata.size("ssm.inner_size") / count,
            stateSize: try metadata.size("ssm.state_size"),
            groupCount: try metadata.size("ssm.group_count"))
        return recurrence
    }
}

extension PieceLayout {
    mutating func addMambaVectors(_ space: Kernels.StateSpace, _ shape: ModelShape) {
        addVector(.convolution, (shape.recurrence?.rowCount ?? 0) * space.mixedSize)
        addVector(.convolutionBias, space.mixedSize)
        for role in [Role.decay, .decayBias, .skip] { addVector(role, space.headCount) }
        for group in 0..<space.groupCount {
            addVector(.resultNorm, space.innerSize / space.groupCount, expert: group)
        }
    }
}

extension TensorSources {
    func mambaSource(
        of section: PieceLayout.Section, _ space: Kernels.StateSpace, _ prefix: String
    ) -> TensorSource? {
        switch section.role {
        case .convolution:
            return TensorSource(
                name: prefix + "ssm_conv1d.weight",
                shape: [space.mixedSize, shape.recurrence?.rowCount ?? 0])
        case .resultNorm:
            return part(section, of: prefix + "ssm_norm.weight", count: space.groupCount)
        default:
            let names: [PieceLayout.Role: String] = [
                .convolutionBias: "ssm_conv1d.bias", .decay: "ssm_a", .decayBias: "ssm_dt.bias",
                .skip: "ssm_d", .query: "ssm_in.weight", .output: "ssm_out.weight",
            ]
            return names[section.role].map { TensorSource(prefix + $0, section) }
        }
    }
}

/// The weights of a Mamba-2 mixer, except for the output projection.
struct MambaWeights: Sendable {
    let input: PanelMatrix
    /// The depthwise convolution kernel, (taps, channels), with the oldest tap first.
    let convolution: FloatVector
    let convolutionBias: FloatVector
    /// For each head: the logarithm of its decay per unit step, the bias of its step size, and the
    /// factor by which its input is added to its output.
    let decay: FloatVector
    let decayBias: FloatVector
    let skips: FloatVector
    /// The norm of each group's results.
    let norms: [FloatVector]

    init(_ view: PieceView, _ space: Kernels.StateSpace) {
        input = view.matrix(.query)
        (convolution, convolutionBias) = (view.vector(.convolution), view.vector(.convolutionBias))
        (decay, decayBias) = (view.vector(.decay), view.vector(.decayBias))
        skips = view.vector(.skip)
        norms = (0..<space.groupCount).compactMap { view.optionalVector(.resultNorm, expert: $0) }
    }
}
