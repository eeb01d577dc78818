import MeshNode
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
    /// Whether prompts stay on this computer, because it can run the model by itself and its owner
    /// has not chosen a mesh.
    let staysHere: Bool

    /// Reads the state of a model's pieces and of the local node from disk.
    init(of model: ModelManifest, _ settings: ServiceSettings) {
        pieces = settings.store.statuses(of: model)
        let node = settings.findNode()
        localNode = node?.id
        let byteCount = model.layerPieces.reduce(0) { $0 + $1.byteCount }
        // Layers that nearly fill the memory would be read from disk for every token.
        let canAnswer =
            settings.loop.node.runsOwnLayers && byteCount <= MachineMemory.byteCount / 4 * 3
            && pieces[1...model.layerCount].allSatisfy { $0 == .complete }
        staysHere = canAnswer && node?.hasChosenMesh != true && !settings.hasChosenMesh()
    }

    /// The only peers that may run layers of a prompt for the model, or nil for any peer.
    var allowedPeers: [NodeID]? { staysHere ? localNode.map { [$0] } ?? [] : nil }
}
