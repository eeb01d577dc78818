import MeshNode
import Platform
public import Primitives
import Runtime
import Store
import Wire

/// Decides which node of a circle stores each layer of a model that is being imported. Each gets a
/// contiguous share in proportion to its memory, so that it can later run the layers that it has.
public struct LayerShares {
    /// The ID and the memory for weights of each node, in the order of their shares.
    private let nodes: [(id: NodeID, memoryByteCount: Int)]
    private let layerByteCounts: [Int]

    public init(layerByteCounts: [Int], nodes: [(id: NodeID, memoryByteCount: Int)]) {
        self.layerByteCounts = layerByteCounts
        self.nodes = nodes.filter { $0.memoryByteCount > 0 }.sorted { $0.id < $1.id }
    }

    /// The nodes to offer a layer to: the one whose share it is, then the others as a fallback.
    public func candidates(forLayer layer: Int) -> [NodeID] {
        let middle = layerByteCounts[..<layer].reduce(0, +) + layerByteCounts[layer] / 2
        let share = Double(middle) / Double(layerByteCounts.reduce(0, +))
        var rest = share * Double(nodes.reduce(0) { $0 + $1.memoryByteCount })
        let first = nodes.firstIndex { node in
            rest -= Double(node.memoryByteCount)
            return rest < 0
        }
        return (nodes[(first ?? 0)...] + nodes[..<(first ?? 0)]).map(\.id)
    }
}

/// Sends the pieces of a model to the nodes of the user's circle while it is being imported, so that
/// this computer needs no disk space for the whole model.
final class PieceHandOff {
    private var visit: CircleVisit
    private let shares: LayerShares
    private let layerCount: Int
    /// The node that uses the store into which the model is imported. Its share stays in place.
    private let localNode: NodeID?
    /// How many more bytes of pieces may stay in that store.
    private var localRoom: Int
    /// The nodes that have refused a piece or stopped responding, and are not asked again.
    private var refusers: [NodeID] = []
    private var holders: [NodeID] = []

    /// How long a node may go without downloading anything before it counts as gone.
    private static let stallTime = Interval.seconds(60)

    /// Connects to the circle. Throws if it has no other node that takes models.
    ///
    /// - Parameter localRoom: The bytes of layers that the local store has room for.
    init(
        layerByteCounts: [Int], into store: ModelStore, of localNode: NodeID?, localRoom: Int,
        _ settings: Settings
    ) throws {
        let visit = try CircleVisit.start(settings, store: store, patience: .seconds(30))
        let states = visit.loop.node.knownStates.map(\.state).filter { state in
            state.presence != .leaving && visit.loop.node.takesModels(state.id)
        }
        guard states.contains(where: { $0.id != localNode }) else {
            throw CommandError("No other computer of your circle is running a node.")
        }
        shares = LayerShares(
            layerByteCounts: layerByteCounts, nodes: states.map { ($0.id, $0.memoryMebibytes) })
        (layerCount, self.localNode, self.localRoom) = (layerByteCounts.count, localNode, localRoom)
        self.visit = visit
    }

    /// Finds a place for a piece that is complete in the local store. Returns true if the local copy
    /// is no longer needed.
    func place(_ index: Int, _ piece: PieceEntry) throws -> Bool {
        // Every client needs the embedding, the output head and the MTP layer, so they stay here.
        let isLayer = (1...layerCount).contains(index)
        guard isLayer || localNode == nil else { return false }
        for node in shares.candidates(forLayer: isLayer ? index - 1 : 0)
        where !refusers.contains(node) {
            let isLocal = node == localNode
            if isLocal ? keepHere(piece) : try send(piece, to: node) {
                if !holders.contains(node) { holders.append(node) }
                return isLayer && !isLocal
            }
            refusers.append(node)
        }
        let names = refusers.map(visit.loop.node.names.label).joined(separator: ", ")
        throw CommandError(
            "No computer takes layer \(max(0, index - 1)) (asked: \(names)). Free up disk space, "
                + "raise --disk or resume paused nodes, then run the command again.")
    }

    /// Gives the finished model's manifest to the nodes that hold its pieces, and returns their names.
    func finish(_ model: SignedManifest) throws -> [String] {
        visit.offer(model)
        let digest = model.manifest.digest
        func lacking(_ node: borrowing Node) -> [NodeID] {
            let states = node.knownStates.map(\.state).filter { $0.holding(of: digest) != nil }
            return holders.filter { holder in !states.contains { $0.id == holder } }
        }
        for _ in 0..<6 {
            for holder in lacking(visit.loop.node) {
                visit.loop.with { node, now, outbox in
                    node.ask(holder, toServe: digest, at: now, into: &outbox)
                }
            }
            if try visit.wait(atMost: .seconds(5), until: { lacking($0).isEmpty }) { break }
        }
        let (names, silent) = (visit.loop.node.names, lacking(visit.loop.node))
        try visit.leave()
        guard silent.isEmpty else {
            throw CommandError(
                "\(silent.map(names.label).joined(separator: ", ")) stopped responding before the "
                    + "import was complete. When it is back, run: bored model load \(digest.short)")
        }
        return holders.map(names.label)
    }

    private func keepHere(_ piece: PieceEntry) -> Bool {
        localRoom -= Int(piece.byteCount)
        return localRoom >= 0
    }

    /// Waits until a node has downloaded a piece. Returns false if it refuses or stalls.
    private func send(_ piece: PieceEntry, to node: NodeID) throws -> Bool {
        defer { visit.loop.with { own, _, _ in own.endHandOff(of: piece) } }
        var (served, progressAt, nextOffer) = (UInt64.max, Instant.origin, Instant.origin)
        while true {
            let now = SystemClock.now()
            if visit.loop.node.servedPieceByteCount != served {
                (served, progressAt) = (visit.loop.node.servedPieceByteCount, now)
            }
            guard now < progressAt + Self.stallTime else { return false }
            // The session may have expired during a long download, and taken the offer with it.
            if nextOffer <= now {
                nextOffer = now + .seconds(10)
                visit.loop.with { own, now, outbox in
                    own.handOff(piece, to: node, at: now, into: &outbox)
                }
            }
            for case .pieceHandedOff(piece.root, node, let isKept) in try visit.turn() {
                return isKept
            }
        }
    }
}
