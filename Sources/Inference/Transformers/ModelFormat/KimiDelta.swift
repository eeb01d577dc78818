import Checkpoints
import Primitives
import Tensors

// Kimi Delta Attention (Kimi Team 2025), as in GLM-5.3-Flash: a Gated DeltaNet in which each row of
// a head's state has its own decay. The decays and the output gate come from low-rank projections.

extension ShapeReader {
    /// Reads the parameters of a checkpoint's Kimi Delta Attention, or returns nil if it has none.
    func readKimiDelta() throws(CheckpointError) -> ModelShape.Recurrence? {
        guard metadata.has("kda.head_dim") else { return nil }
        let count = try metadata.size(
            "kda.head_count", absent: metadata.size("attention.head_count"))
        var net = ModelShape.Recurrence.DeltaNet(
            keyHeadCount: count, valueHeadCount: count, headSize: try metadata.size("kda.head_dim"),
            takesKeysInTurn: false)
        net.gatesWithSigmoid = true
        net.decayBound = Float(try metadata.number("kda.gate_lower_bound", in: -100...0))
        let cachedCounts = try metadata.integers("attention.head_count_kv") ?? []
        return .init(
            rowCount: try metadata.size("ssm.conv_kernel", most: Limits.convolutionRowCount),
            layers: cachedCounts.prefix(max(0, shape.layerCount)).map { $0 == 0 }, deltaNet: net)
    }
}

extension PieceLayout {
    mutating func addKimiDeltaMatrices(_ net: ModelShape.Recurrence.DeltaNet, hidden: Int) {
        for role in [Role.query, .key, .value] {
            addPanels(role, rows: net.valueSize, columns: hidden)
        }
        addPanels(.decayInput, rows: net.headSize, columns: hidden)
        addPanels(.gateInput, rows: net.headSize, columns: hidden)
        addPanels(.rate, rows: net.valueHeadCount, columns: hidden)
        addPanels(.decayUp, rows: net.valueSize, columns: net.headSize)
        addPanels(.attentionGate, rows: net.valueSize, columns: net.headSize)
        addPanels(.output, rows: hidden, columns: net.valueSize)
    }
}

extension TensorSources {
    func kimiDeltaSource(
        of section: PieceLayout.Section, _ net: ModelShape.Recurrence.DeltaNet, _ prefix: String
    ) -> TensorSource? {
        let names: [PieceLayout.Role: String] = [
            .decay: "ssm_a", .decayBias: "ssm_dt.bias", .resultNorm: "ssm_norm.weight",
            .decayInput: "ssm_f_a.weight", .decayUp: "ssm_f_b.weight", .rate: "ssm_beta.weight",
            .gateInput: "ssm_g_a.weight", .attentionGate: "ssm_g_b.weight",
        ]
        guard section.role == .convolution else {
            return names[section.role].map { TensorSource(prefix + $0, section) }
        }
        let tapCount = shape.recurrence?.rowCount ?? 0
        if has(prefix + "ssm_conv1d.weight") {
            return TensorSource(
                name: prefix + "ssm_conv1d.weight", shape: [net.mixedSize, tapCount])
        }
        let parts = ["q", "k", "v"].map {
            TensorSource(
                name: "\(prefix)ssm_conv1d_\($0).weight", shape: [net.valueSize, tapCount])
        }
        var source = parts[0]
        source.continuations = Array(parts[1...])
        return source
    }
}
