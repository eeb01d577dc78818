import Identity
import MeshNode
import Networking
import Policies
import Presence
import Primitives
import Runtime
import Store
import Wire

extension CuratedNode {
    /// How the report starts while the supervisor has paused the node. Only that knows why.
    static let pausedText = "Not serving for now"
    static let closure = Finding(
        .curatedSwarm, .hint, "Its curator has closed it.", "Run bored leave.")

    /// What `bored status` says about the swarm.
    static func report(
        on loop: borrowing NodeLoop, usage: String, lookup: ResolveError?, _ settings: Settings
    ) throws
        -> Finding
    {
        if let lookup, loop.node.curatedCatalog == nil {
            return .init(
                .curatedSwarm, .hint, "Cannot find the node in its code: \(lookup).",
                "Check this computer's network, or ask the curator.")
        }
        guard let catalog = loop.node.curatedCatalog else {
            return .init(
                .curatedSwarm, .hint, "None of its nodes has sent the catalog yet.",
                loop.node.isMainlineReachable == false
                    ? "The BitTorrent DHT does not respond. Ask the curator for a code with an "
                        + "address."
                    : "If that lasts, ask the curator whether the swarm is running.")
        }
        guard !catalog.isClosed else {
            let isReadable = loop.node.policy.flatMap { try? CuratedCatalog(in: $0) } != nil
            return isReadable
                ? closure
                : .init(
                    .curatedSwarm, .hint, "This version can't read its catalog.",
                    "Update BoredMesh, or run bored leave.")
        }
        guard catalog.admits(settings.software) else {
            return .init(
                .curatedSwarm, .hint,
                "It needs version \(catalog.minimumVersion) or later, so nothing is served.",
                "Update BoredMesh, or run bored leave.")
        }
        // Only the memory can be unset, and then follows what other programs leave.
        let sizes = try [.memory, .disk, .dailyData].map {
            sizeText(try settings.byteCount($0) ?? loop.node.ownState.memoryMebibytes << 20)
        }
        var remedy =
            "It may use \(sizes[0]) of memory, \(sizes[1]) of disk and \(sizes[2]) of traffic a "
            + "day. " + usage
        if let port = try settings.address(.listen)?.port, ![0, loop.address.port].contains(port) {
            remedy += " UDP port \(port) was taken, so it uses \(loop.address.port)."
        }
        if loop.node.knownStates.isEmpty, loop.node.presence == .idle {
            remedy += " Any other nodes of the swarm are off, or this network blocks them."
        } else if loop.node.record.isHidden {
            remedy +=
                " No stranger has reached it directly yet. Behind NAT or a firewall, opening UDP "
                + "port \(loop.address.port) would help."
        }
        let others = counted(loop.node.knownStates.count, "other node")
        return .init(
            .curatedSwarm, .hint, "\(activity(of: loop, catalog)); \(others) in sight.", remedy)
    }

    static func usage(of loop: borrowing NodeLoop) -> String {
        "It has used \(loop.todayByteCount >> 20) MiB today, and helped with "
            + "\(counted(loop.node.acceptedStageCount, "request")) since it started (by day: bored "
            + "earnings)."
    }

    private static func activity(of loop: borrowing NodeLoop, _ catalog: CuratedCatalog) -> String {
        func text(_ verb: String, _ holdings: [Holding]) -> String? {
            let parts = holdings.filter { !$0.layers.isEmpty }.compactMap { held in
                catalog[held.model].map {
                    "\($0.manifest.name) layers \(held.layers.inclusiveText)"
                }
            }
            return parts.isEmpty ? nil : verb + " " + parts.joined(separator: ", ")
        }
        let state = loop.node.ownState
        // A node that can't afford a layer has chosen none.
        let next =
            loop.node.awaitedPieces.first?.byteCount
            ?? catalog.models.flatMap(\.manifest.layerPieces).map(\.byteCount).min() ?? 0
        let lack =
            loop.downloadLimit < next
            ? "Waiting to download layers: the limit for \(CuratedUsage.monthDayCount) days, which "
                + "grows with --curated-traffic, is used up"
            : loop.pieceBudget < loop.node.hubOrder?.piece.byteCount
                ?? UInt64(Limits.chunkByteCount)
                ? "Waiting for tomorrow's --curated-traffic to download layers. If that recurs, "
                    + "raise it"
                : "Holding no layers. If that lasts, raise --curated-memory, --curated-disk or "
                    + "--curated-traffic"
        return switch loop.node.presence {
        case .idle:
            text("Serving", state.holdings) ?? text("Downloading", state.pending) ?? lack
        case .paused: pausedText
        case .dataBudgetSpent: "Not serving until tomorrow: --curated-traffic is used up"
        default: "Not serving: \(loop.node.presence.clause)"
        }
    }
}
