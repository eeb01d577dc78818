package import Primitives
internal import Wire

/// Consecutive layers of a model whose provider records share one DHT key, so that a single lookup
/// finds the holders of all of them.
public struct LayerBlock: Hashable, Sendable {
    var model: Digest
    package var number: Int

    var topic: NodeID { Topic.layers(of: model, block: number) }

    /// The blocks of layers to look up in the DHT in order to find holders of missing layers, up to
    /// the limit for one round of lookups.
    package static func covering(_ layers: [Int], of model: Digest) -> [LayerBlock] {
        var blocks: [LayerBlock] = []
        for layer in layers where blocks.count < NodeSettings.holderSearchCount {
            let block = LayerBlock(model: model, number: layer / Topic.layersPerBlock)
            if !blocks.contains(block) { blocks.append(block) }
        }
        return blocks
    }
}
