import Exchanges
import Groups
import Mailboxes
import MeshNode
import Platform
import Primitives
import Store
import Tensors
import Wire

/// Performs a node's effects for tensor parallelism.
extension NodeLoop {
    mutating func start(_ work: GroupWork) {
        switch work {
        case .lead(let weights, let links):
            let pieces = pieces(of: weights).map { ($1.root, $0) }
            do {
                let port = try leader.lead(
                    pieces: Dictionary(pieces) { first, _ in first }, links: links)
                boxedNode.value.groupOpened(port: port, at: SystemClock.now(), into: &outbox)
            } catch {
                warn("cannot share matmuls with other computers: \(error)")
            }
        case .help(let weights, let link):
            let pieces = pieces(of: weights)
            // With memory for only a share, pages are read as they are needed.
            let isPartial = link.shareLimit < Share.whole
            let isTaken = disk.submit { [helper, store, answers] in
                let port = try? helper.add(link) {
                    try pieces.reduce(into: [:]) { mapped, piece in
                        mapped[piece.index] = try store?.readPiece(
                            piece.entry, isGuarded: true, isCopied: isPartial)
                    }
                }
                answers.post(.helpPrepared(link: link.number, port: port))
            }
            if !isTaken { give(.helpPrepared(link: link.number, port: nil)) }
        case .stopHelping(let link): disk.require { [helper] in helper.remove(link: link) }
        }
    }

    private func pieces(of weights: GroupWeights) -> [(index: Int, entry: PieceEntry)] {
        guard let manifest = node.manifest(weights.model)?.manifest else { return [] }
        return weights.pieces.map { ($0, manifest.pieces[$0]) }
    }
}

extension Node {
    /// Says whose matmuls this node shares and why, or nil if no other computer was considered.
    var groupSentence: String? {
        let (status, leaders) = group
        // The computers of a chain have other layers, so they could never share these.
        let isChain =
            ownState.holdings.contains { (1..<max(1, $0.layerCount)).contains($0.layers.count) }
            && status.helpers.allSatisfy { [.lacksWeights, .lacksMemory].contains($0.state) }
        let isLeading = !status.helpers.isEmpty && !isChain
        guard isLeading || !leaders.isEmpty else { return nil }
        let names = names
        var parts = !isLeading ? [] : ["Its layers are \(status.sentence(naming: names.label))."]
        if !leaders.isEmpty {
            parts.append("It helps \(leaders.map(names.label).joined(separator: ", ")).")
        }
        return parts.joined(separator: " ")
    }
}
