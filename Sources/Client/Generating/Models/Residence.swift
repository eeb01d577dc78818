import Identity
import MeshNode
import MeshSession
import Platform
import Primitives
import Runtime
import Store
import Wire

/// What this computer has of a model at one moment, and who may therefore compute a prompt for it.
/// It changes while a server runs, as the local node downloads layers or the owner joins a mesh.
struct Residence: Sendable {
    let pieces: [PieceStatus]
    /// The ID of the node that runs on this computer, if there is one.
    let localNode: NodeID?
    let cacheKey: Digest?
    private let audience: Audience

    /// Reads the state of a model's pieces and of the local node from disk.
    init(of model: ModelManifest, _ settings: ClientSettings) {
        pieces = settings.store.statuses(of: model)
        localNode = settings.findNode()?.id
        // What was cached before damage was found may be wrong, on any computer.
        let damage = settings.store.damage().flatMap(\.root.bytes)
        cacheKey = settings.findCacheKey().map {
            damage.isEmpty ? $0 : Digest.of($0.bytes + damage, for: .token)
        }
        let byteCount = model.layerPieces.reduce(0) { $0 + $1.byteCount }
        let canRunHere =
            settings.loop.node.runsOwnLayers
            && settings.loop.node.fit(ofByteCount: byteCount) >= .comfortable
            && pieces[1...model.layerCount].allSatisfy { $0 == .complete }
        audience = settings.audience(of: .prompt(canRunHere: canRunHere))
    }

    /// The only peers that may run layers of a prompt for the model, or nil for any peer.
    var allowedPeers: [NodeID]? { audience.peers(localNode: localNode) }
}
