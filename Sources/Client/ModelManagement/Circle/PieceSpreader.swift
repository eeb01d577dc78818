import MeshNode
import MeshSession
import Platform
import Primitives
import Runtime
import Store
import Wire

/// Sends the pieces of a model to the nodes of the user's circle while it is being imported, so
/// that this computer needs no disk space for the whole model.
final class PieceSpreader {
    private var visit: CircleVisit
    private let shares: LayerShares
    private let plan: ImportPlan
    /// The node that uses the store into which the model is imported. Its share stays in place.
    private let localNode: NodeID?
    /// How many more bytes of pieces may stay in that store.
    private var localRoom: Int
    /// The nodes that have refused a piece or stopped responding, and are not asked again.
    private var refusers: [NodeID] = []
    private var holders: [NodeID] = []
    /// From the first to the last layer that each has taken.
    private var taken: [NodeID: LayerRange] = [:]
    /// The pieces that other nodes have taken, and the number of pieces placed anywhere.
    private var sent: [(piece: PieceEntry, node: NodeID)] = []
    private var placedCount = 0

    /// Throws if no other computer of the circle runs a node.
    init(
        _ plan: ImportPlan, in directory: DataDirectory,
        connect: (DataDirectory) throws -> CircleVisit
    ) throws {
        let node = directory.nodeOfStore
        let visit = try connect(directory)
        let states = visit.session.loop.node.knownStates.map(\.state).filter { state in
            state.presence != .leaving && visit.session.loop.node.takesModels(state.id)
        }
        guard states.contains(where: { $0.id != node?.id }) else {
            throw ModelManagementError.noOtherComputer
        }
        shares = LayerShares(
            layerByteCounts: plan.pieceByteCounts[1...plan.layerCount].map { Int($0) },
            nodes: states.map { ($0.id, $0.memoryMebibytes) })
        let reserve = plan.neededByteCount(isHandingOff: true)
        localRoom = plan.freeByteCount.map { Int(clamping: $0) - Int(clamping: reserve) } ?? .max
        (self.plan, localNode) = (plan, node?.id)
        self.visit = visit
    }

    /// Finds a place for a piece that is complete in the local store. Returns true if the local
    /// copy is no longer needed.
    func place(_ index: Int, _ piece: PieceEntry) throws -> Bool {
        let isGone = try findHolder(of: piece, at: index)
        placedCount += 1
        guard placedCount == plan.pieceByteCounts.count else { return isGone }
        // An import on another computer deletes the pieces there that belong to no model yet.
        for (piece, node) in sent where try !send(piece, to: node) {
            throw ModelManagementError.piecesLost(node: visit.names.label(of: node))
        }
        return isGone
    }

    private func findHolder(of piece: PieceEntry, at index: Int) throws -> Bool {
        // Only clients use the embedding, head, MTP layer and vision encoder, so they stay here.
        let isLayer = (1...plan.layerCount).contains(index)
        guard isLayer || localNode == nil else { return false }
        for node in shares.candidates(forLayer: isLayer ? index - 1 : 0)
        where !refusers.contains(node) {
            let isLocal = node == localNode
            if isLocal ? keepHere(piece) : try send(piece, to: node) {
                if !holders.contains(node) { holders.append(node) }
                if isLayer {
                    taken[node] = LayerRange(
                        min(taken[node]?.lower ?? .max, index - 1),
                        max(taken[node]?.upper ?? 0, index))
                }
                if !isLocal { sent.append((piece, node)) }
                return isLayer && !isLocal
            }
            refusers.append(node)
        }
        throw ModelManagementError.layerRefused(
            max(0, index - 1), askedNodes: refusers.map(visit.names.label))
    }

    /// Gives the finished model's manifest to the nodes that hold its pieces, and returns their
    /// names.
    func finish(_ model: SignedManifest) throws -> [String] {
        visit.offer(model)
        let digest = model.manifest.digest
        func lacking(_ node: borrowing Node) -> [NodeID] {
            let states = node.knownStates.map(\.state).filter { $0.holding(of: digest) != nil }
            return holders.filter { holder in !states.contains { $0.id == holder } }
        }
        for _ in 0..<6 {
            for holder in lacking(visit.session.loop.node) {
                visit.session.loop.with { node, now, outbox in
                    node.ask(holder, toServe: digest, share: taken[holder], at: now, into: &outbox)
                }
            }
            if try visit.wait(atMost: .seconds(5), until: { lacking($0).isEmpty }) { break }
        }
        let (names, silent) = (visit.names, lacking(visit.session.loop.node))
        try visit.leave()
        guard silent.isEmpty else {
            throw ModelManagementError.holdersSilent(silent.map(names.label), model: digest)
        }
        return holders.map(names.label)
    }

    private func keepHere(_ piece: PieceEntry) -> Bool {
        localRoom -= Int(piece.byteCount)
        return localRoom >= 0
    }

    /// Waits until a node has downloaded a piece. Returns false if it refuses or stalls.
    private func send(_ piece: PieceEntry, to node: NodeID) throws -> Bool {
        defer { visit.session.loop.with { own, _, _ in own.endHandOff(of: piece) } }
        var (served, progressAt, nextOffer) = (UInt64.max, Instant.origin, Instant.origin)
        while true {
            let now = SystemClock.now()
            if visit.session.loop.node.servedPieceByteCount != served {
                (served, progressAt) = (visit.session.loop.node.servedPieceByteCount, now)
            }
            guard now < progressAt + Limits.handOffStallTime else { return false }
            // The session may have expired during a long download, and taken the offer with it.
            if nextOffer <= now {
                nextOffer = now + .seconds(10)
                visit.session.loop.with { own, now, outbox in
                    own.handOff(piece, to: node, at: now, into: &outbox)
                }
            }
            for case .pieceHandedOff(piece.root, node, let isKept) in try visit.turn() {
                return isKept
            }
        }
    }
}
