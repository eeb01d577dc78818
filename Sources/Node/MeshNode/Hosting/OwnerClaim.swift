internal import Circle
internal import Primitives
internal import Wire

/// The layers of one model that a node runs for the clients on its own computer alone.
struct OwnerClaim: Sendable {
    let manifest: SignedManifest
    let layers: LayerRange
    let byteCount: UInt64
    var isReady = false
    var usedAt: Instant

    init(_ layers: LayerRange, of manifest: SignedManifest, settings: NodeSettings, at now: Instant)
    {
        self.manifest = manifest
        self.layers = layers
        byteCount = settings.byteCount(of: layers, in: manifest.manifest)
        usedAt = now
    }

    var model: Digest { manifest.manifest.digest }
    var name: String { manifest.manifest.name }
    var layerCount: Int { manifest.manifest.layerCount }
    var isWholeModel: Bool { layers.count == layerCount }

    var holding: Holding {
        Holding(model: model, layers: layers, layerCount: layerCount, hasEnds: false)
    }
}
