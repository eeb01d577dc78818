import Circle
import Identity
import MeshNode
import Pipelines
import Placement
import Primitives
import TestNetwork
import Trust
import Wire

/// A home fleet with default budgets. Computer 0 stores two models.
struct SmallFleet {
    static let layer = UInt64(PieceModel.pieceByteCount)
    let models: [PieceModel]
    let network: DiskNetwork
    private let isAlone: Bool

    /// - Parameter rooms: How many layers each computer holds when nothing else runs on it.
    init(_ rooms: [UInt64], layerCount: Int = 6, isPublic: Bool = false) {
        models = ["one", "two"].map { PieceModel(name: $0, layerCount: layerCount) }
        (network, isAlone) = (DiskNetwork(models), rooms.count == 1)
        network.isPublic = isPublic
        for room in rooms { addNode(room: room) }
        network.nodes[0].manifests = models.map(\.signed)
        network.nodes[0].disk = Set(models.flatMap(\.pieces).map(\.root))
        network.run(for: .seconds(3))
    }

    @discardableResult
    func addNode(
        room: UInt64, speed: UInt64 = 1, takesLayers: Bool = true, expertPercent: Int = 100,
        hasSlowPrompts: Bool = false
    ) -> Int {
        network.add {
            ($0.circle.key, $0.circle.isHome, $0.circle.takesLayers) = (.fleet, true, takesLayers)
            ($0.memoryByteCount, $0.weightsPerSecond) = (room * Self.layer, speed * Self.layer)
            ($0.expertMemoryPercent, $0.restoresPrefixes) = (expertPercent, takesLayers)
            $0.hasSlowPrompts = hasSlowPrompts
            $0.circle.hasInventory = takesLayers
            $0.residentByteCounts = { manifest, percent in
                manifest.layerPieces.map { $0.byteCount * UInt64(percent) / 100 }
            }
            let total = $0.memoryByteCount * 3 / 2
            $0.memoryBudget = MemoryBudget(
                total: total, available: total, ceiling: $0.memoryByteCount)
        }
    }

    /// Adds a client on computer 0 or, if it is not the owner's, on a computer without a node.
    func addClient(isOwner: Bool = true, checksNeighbors: Bool = false) -> Int {
        let client = network.add(on: isOwner ? 0 : nil) {
            ($0.flags, $0.circle.key, $0.circle.isHome) = ([.transient], .fleet, true)
            ($0.runsOwnLayers, $0.placement.largeModelByteCount) = (true, 0)
            $0.restoresPrefixes = true
            if checksNeighbors { $0.trust.check = .spot }
            $0.memoryByteCount =
                isOwner ? network.nodes[0].node.settings.memoryByteCount * 4 / 3 : 0
        }
        for model in models { network.give(model, to: client, isServed: false) }
        return client
    }

    func open(_ client: Int, model: Int = 0, load: RequestLoad = RequestLoad()) -> RequestID {
        var (load, requests) = (load, [RequestID]())
        load.localNode = network.nodes[0].node.id
        network.act(client) {
            requests.append(
                $0.openRequest(
                    model: models[model].digest, positionLimit: 8 + load.promptTokenCount,
                    load: load,
                    patience: .seconds(15), allowed: isAlone ? load.localNode.map { [$0] } : nil,
                    at: $1, into: &$2))
        }
        network.run(for: .seconds(10))
        return requests[0]
    }

    func close(_ request: RequestID, _ client: Int) {
        network.act(client) { $0.closeRequest(request, at: $1, into: &$2) }
        network.run(for: .seconds(3))
    }

    /// Runs a request, and returns the computers of its chain.
    @discardableResult
    func ask(_ client: Int, model: Int = 0) -> Set<Int> {
        let request = open(client, model: model)
        close(request, client)
        return chain(of: request, client)
    }

    func chain(of request: RequestID, _ client: Int) -> Set<Int> {
        let ids = network.nodes[client].opened[request]?.map(\.node) ?? []
        return Set(network.nodes.indices.filter { ids.contains(network.nodes[$0].node.id) })
    }

    /// How many layers of a model each node and client has in memory.
    func loaded(_ model: Int = 0) -> [Int] {
        network.nodes.map { $0.loaded[models[model].digest]?.count ?? 0 }
    }

    func set(_ presence: Presence, of index: Int = 0) {
        network.act(index) { $0.setPresence(presence, at: $1, into: &$2) }
        network.run(for: .seconds(5))
    }

    func leave(layers: UInt64, on index: Int) {
        network.act(index) { $0.setAvailableMemory(layers * Self.layer, at: $1, into: &$2) }
        network.run(for: .seconds(20))
    }
}
