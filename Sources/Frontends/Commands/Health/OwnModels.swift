import Generating
import Membership
import MeshSession
import Platform
import Primitives
import Store
import Wire

extension HealthReport {
    /// The digests of a health report's models that lack layers in the mesh, but that this computer
    /// runs by itself for its own prompts, because they are stored here and fit in memory. Empty
    /// with `--peer`, because such prompts run only on that mesh.
    func modelsAnsweredHere(_ settings: Settings) -> Set<Digest> {
        guard !isComplete, settings.mesh.peers.isEmpty, let store = try? settings.askedStore()
        else { return [] }
        let digests = models.filter { !$0.missing.isEmpty }.map(\.digest).filter { digest in
            guard let stored = store.model(digest), stored.writesText else { return false }
            let byteCount = stored.manifest.layerPieces.reduce(0) { $0 + $1.byteCount }
            return byteCount <= MachineMemory.byteCount
        }
        return Set(digests)
    }
}
