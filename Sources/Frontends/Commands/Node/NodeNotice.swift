import Circle
import MeshNode
import Primitives
import Store

/// Keeps `node.json` current, from which this computer's commands learn about the running node.
struct NodeNotice {
    private var running: RunningNode
    private var written: RunningNode?
    private let directory: DataDirectory
    /// Whether the newest chat model of the fleet becomes the default. A node that is started by
    /// hand, or with `--model`, keeps to its own.
    private let followsNewestModel: Bool
    private let isHome: Bool

    init(_ running: RunningNode, _ settings: Settings, in directory: DataDirectory) {
        (self.running, self.directory) = (running, directory)
        let isService = directory.path == Installation.path
        // The models that were added with `--service` are nobody's choice of a default.
        let added = isService ? ServedModels().digests.map(\.description) : []
        followsNewestModel = (isService || settings.isHome) && settings.list("model") == added
        isHome = settings.isHome
    }

    mutating func update(_ node: borrowing Node, holding lock: borrowing DataLock) {
        if followsNewestModel {
            // In other fleets, the members are not one household.
            let id = node.id
            let copies = node.inventories.filter { isHome || $0.node == id }.flatMap(\.copies)
            running.defaultModel =
                copies.filter { $0.kind == .chat && $0.isImported && !$0.isBuiltIn }
                .max { $0.stamp < $1.stamp }?.name
        }
        if exchange(&written, with: running) != running {
            try? directory.announce(running, holding: lock)
        }
    }
}
