import Circle
import Identity
import Membership
import MeshNode
import MeshSession
import Platform
import Primitives
import Runtime
import Store
import Wire

/// Lists the models that this machine can use, for shell completion. Completion runs while the user
/// types, so slow sources are skipped.
enum AvailableModels {
    private static let timeout = Interval.milliseconds(60)

    static func names() -> [String] {
        let path = DataDirectory.defaultPath(environment: environmentValue)
        let folders = [path, Installation.path]
        let stored = folders.flatMap { ModelStore(path: $0 + "/models").models() }
            .filter { $0.hasAllPieces && $0.isReadable }.map(\.manifest.name)
        let elsewhere = folders.flatMap { DataDirectory.inventories(in: $0)?.inventories ?? [] }
        let names =
            stored + elsewhere.flatMap(\.copies).map(\.name) + [EmbeddedModel.name]
            + ((try? namesInMesh(path)) ?? [])
        // The names are printed to a terminal, one per line, so they must be plain text.
        return Set(names).filter(\.isPlain).sorted()
    }

    /// The names of the models held by this machine's running node and its neighbors, for shell
    /// completion.
    private static func namesInMesh(_ path: String) throws -> [String] {
        let end = SystemClock.now() + timeout
        // A lookup must not create a directory. A path containing `#` stands for several.
        let isThere = !path.contains("#") && ModelFiles.isThere(path)
        let node = isThere ? try DataDirectory(path).runningNode() : nil
        var choice = SwarmChoice(data: environmentValue("BORED_DATA"))
        choice.swarmName = node?.swarm.name ?? environmentValue("BORED_SWARM")
        let settings = try Settings(client: choice)
        let address = node?.reachableAddress ?? PeerAddress(127, 0, 0, 1, port: 7777)
        var session = try settings.joinMesh(through: [address])
        try session.wait(atMost: end.since(SystemClock.now())) { $0.knowsItsModels }
        // A graceful disconnect would take longer than the query. The node detects the exit itself.
        return session.loop.node.namedModels
    }
}
