import Identity
import MeshSession
import Policies
import Primitives
import Wire

/// What a new catalog would do to a swarm.
struct CatalogChange {
    /// With this many nodes in sight, there may be more. Below it, the DHT's estimate is too rough.
    private static let sampleNodeCount = 16

    let old: CuratedCatalog
    let new: CuratedCatalog
    /// The nodes in sight, or nil if the swarm is new or does not respond.
    let swarm: HealthReport?

    var removed: [CuratedCatalog.Model] { old.models.filter { new[$0.manifest.digest] == nil } }
    private var added: [CuratedCatalog.Model] {
        new.models.filter { old[$0.manifest.digest] == nil }
    }

    private var retiredNodeCount: Int {
        swarm?.nodes.count { old.admits($0.software) && !new.admits($0.software) } ?? 0
    }

    /// Whether a model or a node stops serving.
    var isLoss: Bool { !removed.isEmpty || retiredNodeCount > 0 }

    /// The memory for one copy of every layer, and what volunteers offer, if the change asks more
    /// of them than that. Nodes that are not idle count, because they will return.
    var shortage: (needed: UInt64, offered: UInt64)? {
        guard let swarm, !swarm.nodes.isEmpty, !added.isEmpty || retiredNodeCount > 0 else {
            return nil
        }
        let layers = new.models.flatMap(\.manifest.layerPieces).map(\.byteCount)
        // A node rounds its offer down to mebibytes, and holds only whole layers.
        let offers = swarm.nodes.filter { new.admits($0.software) }
            .map { UInt64($0.state.memoryMebibytes) << 20 }.filter { $0 >= layers.min() ?? 0 }
        let isSample = swarm.nodes.count >= Self.sampleNodeCount
        let scale = isSample ? Double(swarm.nodeCountEstimate) / Double(swarm.nodes.count) : 1
        let (needed, offered) = (layers.reduce(0, +), Double(offers.reduce(0, +)) * scale)
        return offered < Double(needed) ? (needed, UInt64(offered)) : nil
    }

    var preview: [String] {
        var lines = added.map { "Adds \($0.source) (\(size($0.byteCount)))." }
        for model in removed {
            let count = swarm?.nodes.count {
                $0.state.holding(of: model.manifest.digest)?.layers.isEmpty == false
            }
            let holders = count.map { ", served by \(counted($0, "node")) in sight" } ?? ""
            lines.append("Removes \(model.source)\(holders).")
        }
        if !removed.isEmpty {
            lines.append(
                "Volunteers keep removed layers for up to a week. To go back, run: bored curate "
                    + old.models.map(\.source).joined(separator: " "))
        }
        if swarm != nil, old.minimumVersion.numbers != new.minimumVersion.numbers {
            lines.append(
                "Requires version \(new.minimumVersion.release), which stops "
                    + "\(counted(retiredNodeCount, "node")) in sight.")
        }
        if let (needed, offered) = shortage {
            lines.append(
                "Warning: the swarm can't hold this catalog. Its layers need \(size(needed)) of "
                    + "memory, and volunteers offer about \(size(offered)).")
        }
        return lines
    }
}
