/// Support for FP4 matrices whose scales are in other tensors.
///
/// MXFP4 has a power of two for each 32 weights. NVFP4 has an FP8 scale for each 16 weights, and a
/// Float32 scale for the whole matrix. Hugging Face checkpoints pack two adjacent weights in a
/// byte.
extension FolderTensors {
    /// Attaches scales to the FP4 matrices of NVIDIA's Model Optimizer, of compressed-tensors and
    /// of DeepSeek, and removes the scales from the list.
    mutating func joinFourBitScales() throws(CheckpointError) {
        let byName = Dictionary(entries.map { ($0.name, $0) }) { first, _ in first }
        var joined: Set<String> = []
        for (index, packed) in entries.enumerated() where [.u8, .i8].contains(packed.type) {
            let name = packed.name.replacingEnd(".weight_packed", by: ".weight")
            guard name.hasSuffix(".weight"), packed.shape.count == 2 else { continue }
            let groups = byName[name + "_scale"] ?? byName[name.replacingEnd("weight", by: "scale")]
            let inverse = byName[name + "_global_scale"]
            let whole = byName[name + "_scale_2"] ?? inverse
            guard (groups?.type == .f8e4m3) == (whole != nil) else {
                throw .tensor(
                    file: files[packed.fileIndex].name, name: packed.name,
                    expected: "an FP8 weight_scale, and weight_scale_2 or weight_global_scale",
                    found: "only one of these scales")
            }
            guard let own = groups, whole != nil || [.f8e8m0, .u8].contains(own.type) else {
                continue
            }
            var entry = packed
            (entry.name, entry.type) = (name, whole == nil ? .mxfp4 : .nvfp4)
            entry.shape[1] *= 2
            let (groupSize, blockSize) = (whole == nil ? 32 : 16, entry.type.block.elementCount)
            guard entry.columnCount % blockSize == 0,
                own.shape == [entry.rowCount, entry.columnCount / groupSize]
            else { throw wrong(entry, "rows of \(blockSize)-weight blocks, with their scales") }
            entry.scales = StoredScales(fileIndex: own.fileIndex, byteRange: own.byteRange)
            if let whole {
                guard whole.type == .f32, whole.byteRange.count == 4 else {
                    throw wrong(whole, "one F32 scale")
                }
                entry.matrixScales = MatrixScales(whole, areInverse: whole == inverse)
                joined.insert(whole.name)
            }
            joined.insert(own.name)
            entries[index] = entry
        }
        entries.removeAll { joined.contains($0.name) }
    }

    /// Throws if converting an FP4 matrix to GGUF's order would separate weights that share a
    /// scale.
    func requireWholeFourBitGroups() throws(CheckpointError) {
        for entry in entries where entry.scales != nil && entry.scales?.block == nil {
            let runs = entry.arrangement?.columns.runs(count: entry.columnCount) ?? []
            guard entry.columnCount % entry.type.block.elementCount == 0,
                runs.allSatisfy({ $0.lowerBound % 32 == 0 && $0.count % 32 == 0 })
            else {
                throw .quantized(
                    file: files[entry.fileIndex].name,
                    found: "\(entry.type.rawValue) in '\(entry.name)'")
            }
        }
    }
}

/// The location of an NVFP4 tensor's Float32 scales: one, or one for each expert in a stack.
public struct MatrixScales: Hashable, Sendable {
    public var fileIndex: Int
    public var byteRange: Range<Int>
    /// Whether the weights are divided by the stored values.
    var areInverse: Bool
    /// The location of a Float32 that all stored values are divided by, if there is one.
    var divisor: StoredScales?

    init(_ tensor: TensorEntry, areInverse: Bool = false) {
        (fileIndex, byteRange, self.areInverse) = (tensor.fileIndex, tensor.byteRange, areInverse)
    }

    /// Attaches each NVFP4 tensor of a GGUF file to its scales, and removes those from the list.
    ///
    /// - Parameter areExpertsScaled: whether the model itself applies the scales of the experts'
    ///   down projections (Gemma 4).
    static func join(in tensors: inout [TensorEntry], areExpertsScaled: Bool) {
        guard tensors.contains(where: { $0.type == .nvfp4 }) else { return }
        let byName = Dictionary(tensors.map { ($0.name, $0) }) { first, _ in first }
        var joined: Set<String> = []
        for (index, tensor) in tensors.enumerated() where tensor.type == .nvfp4 {
            let count = tensor.shape.count > 2 ? tensor.shape[0] : 1
            guard let own = byName[tensor.name.replacingEnd(".weight", by: ".scale")],
                own.type == .f32, [4, 4 * count].contains(own.byteRange.count),
                !areExpertsScaled || !own.name.hasSuffix(".ffn_down_exps.scale")
            else { continue }
            tensors[index].matrixScales = MatrixScales(own)
            joined.insert(own.name)
        }
        // Activations are not quantized to FP4, so their scales have no use.
        tensors.removeAll { joined.contains($0.name) || $0.name.hasSuffix(".input_scale") }
    }
}
