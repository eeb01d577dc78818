internal import Placement
internal import Primitives
internal import Wire

extension WantedModel {
    init(_ manifest: ModelManifest) {
        self.init(
            model: manifest.digest, layerCount: manifest.layerCount,
            layerByteCounts: manifest.layerPieces.map(\.byteCount),
            endsByteCount: manifest.pieces[0].byteCount)
    }
}
