/// Joins the blocks of a checkpoint in which each is either a token mixer or a feed-forward network
/// (Nemotron-H). A mixer and any feed-forward block after it become one ordinary layer.
enum SingleBlocks {
    /// The number that the MTP block has until the number of blocks before it is known.
    static let mtpBlock = 1 << 30

    /// Renumbers the tensors and the per-block metadata by layer. The MTP block, which has both
    /// parts, follows the last layer.
    static func join(
        _ tensors: inout [TensorEntry], _ metadata: inout Metadata, architecture: String
    ) throws(CheckpointError) {
        guard tensors.contains(where: { $0.name == "blk.0.attn_norm.weight" }) else { return }
        let (blockKey, mtpKey) = (
            architecture + ".block_count", architecture + ".nextn_predict_layers"
        )
        let all = try metadata.integer(blockKey) ?? 0
        let mtpCount = try metadata.integer(mtpKey) ?? 0
        guard (1...tensors.count).contains(all), (0..<all).contains(mtpCount) else {
            throw .metadata(
                file: metadata.file, key: blockKey, expected: "the number of blocks",
                found: "\(all)")
        }
        var isFeedForward = [Bool](repeating: false, count: all - mtpCount)
        let mtp = tensors.filter {
            [isFeedForward.count, mtpBlock].contains($0.nameInLayer?.layer)
        }
        tensors.removeAll { $0.isBehind(isFeedForward.count) }
        for (block, name) in tensors.compactMap(\.nameInLayer) where name.hasPrefix("ffn_") {
            isFeedForward[block] = true
        }
        var layers: [Int] = []
        for (block, isOwn) in isFeedForward.enumerated() {
            guard !isOwn || block > 0 && !isFeedForward[block - 1] else {
                throw .unsupported(
                    file: metadata.file, what: "block \(block)", found: "feed-forward",
                    supported: ["feed-forward blocks that follow Mamba or attention"])
            }
            layers.append((layers.last ?? -1) + (isOwn ? 0 : 1))
        }
        for index in tensors.indices {
            guard let (block, name) = tensors[index].nameInLayer else { continue }
            let isNorm = isFeedForward[block] && name == "attn_norm.weight"
            tensors[index].name = "blk.\(layers[block]).\(isNorm ? "ffn_norm.weight" : name)"
        }
        let layerCount = isFeedForward.count { !$0 }
        for var tensor in mtp {
            tensor.name = "blk.\(layerCount).\(tensor.nameInLayer?.name ?? "")"
            tensors.append(tensor)
        }
        metadata.replace(.integer(Int64(layerCount)), for: blockKey)
        metadata.replace(.integer(0), for: mtpKey)
        // Blocks of another kind have 0 in these lists.
        for key in ["attention.head_count_kv", "feed_forward_length"].map({
            architecture + "." + $0
        }) {
            guard case .integers(let sizes) = metadata[key], let most = sizes.max() else {
                continue
            }
            var own = [Int64](repeating: most, count: layerCount)
            for (layer, size) in zip(layers, sizes) where size > 0 { own[layer] = size }
            metadata.replace(Set(own).count > 1 ? .integers(own) : .integer(most), for: key)
        }
    }
}
