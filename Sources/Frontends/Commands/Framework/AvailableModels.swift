import Identity
import MeshNode
import Primitives
import Runtime
import Service
import Wire

/// The names of the models that can be asked here. Shells complete them while somebody types, so
/// what takes long is left out.
enum AvailableModels {
    private static let patience = Interval.milliseconds(60)

    static func names() -> [String] {
        let path = DataDirectory.defaultPath(environment: environmentValue)
        let folders = [path, ControlClient.service.path]
        let stored = folders.flatMap { ModelStore(path: $0 + "/models").models() }
            .filter { $0.hasAllPieces && $0.isReadable }.map(\.manifest.name)
        let names = stored + [EmbeddedModel.name] + ((try? namesInMesh(path)) ?? [])
        // They end up on a terminal, one a line.
        return Set(names).filter(\.isPlain).sorted()
    }

    /// Those that the node of this machine and its neighbours have.
    private static func namesInMesh(_ path: String) throws -> [String] {
        let end = SystemClock.now() + patience
        // No folder is made for a question. A path with `#` stands for several.
        let isThere = !path.contains("#") && ModelFiles.isThere(path)
        let node = isThere ? try DataDirectory(path).runningNode() : nil
        let settings = try Settings.visiting(
            node?.swarm ?? environmentValue("BORED_SWARM") ?? "public", from: path)
        let address = node?.reachableAddress ?? PeerAddress(127, 0, 0, 1, port: 7777)
        var loop = try ClientNode.start(settings, store: nil, contacts: [address])
        while SystemClock.now() < end, !loop.isSignalled, !loop.node.knowsItsModels {
            _ = try loop.turn(until: end)
        }
        // Taking leave of the node would last longer than the question: it notices by itself.
        return loop.node.namedModels
    }
}
