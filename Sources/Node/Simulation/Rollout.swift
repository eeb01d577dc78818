internal import Identity
internal import MeshNode
internal import Policies
public import Primitives
internal import Wire

/// How a new model has reached a curated swarm.
public struct RolloutReport: Hashable, Sendable {
    /// The bytes that the hub has sent, in copies of the model.
    public var hubCopyCount = 0.0
    /// When each node had loaded its layers, in ascending order.
    public var readyTimes: [Interval] = []
}

extension World {
    /// Runs a curated swarm on the internet from a new catalog until all nodes serve its model, or
    /// for `settings.roughFor`. Pieces take the time of `settings.size`.
    public static func rollout(_ settings: WorldSettings) -> RolloutReport {
        var settings = settings
        (settings.isInternet, settings.promptInterval) = (true, .hours(1_000_000))
        let (world, curator) = (World(settings), NodeKeys.seeded(0, suite: .simulated))
        world.nodes[0].disk.hasPiece = world.nodes[1].disk.hasPiece
        world.configure = {
            $0.curatedSwarm = CuratedSwarm(curator: curator.signingKey)
            $0.software = SoftwareVersion(1, 0, 0)
        }
        world.run(for: internetJoinTime + .seconds(30))
        var catalog = CuratedCatalog()
        catalog.models = [.init(world.model.manifest, source: "owner/repository")]
        world.nodes[0].machine?.node.publish(
            catalog.signed(sequence: 1, by: curator), at: world.now, into: &world.outbox)
        world.performEffects(of: 0)
        return world.serveAsHub()
    }

    private func serveAsHub() -> RolloutReport {
        let (start, pieces) = (now, model.manifest.manifest.pieces)
        let modelByteCount = Double(pieces.reduce(0) { $0 + $1.byteCount })
        var (report, waiting, downloading) = (RolloutReport(), Array(nodes.indices), Set<Int>())
        while !waiting.isEmpty, now.since(start) < settings.roughFor {
            run(for: .seconds(2))
            for (index, node) in nodes.enumerated() where !downloading.contains(index) {
                guard let order = node.machine?.hubOrder else { continue }
                downloading.insert(index)
                report.hubCopyCount += Double(order.piece.byteCount) / modelByteCount
                let rate = node.link?.down.bytesPerSecond ?? settings.lineBytesPerSecond
                after(.sending(Int(order.piece.byteCount), at: rate), on: index) { [unowned self] in
                    downloading.remove(index)
                    node.disk.hasPiece[order.pieceIndex] = true
                    node.machine?.node.finish(order, isStored: true, at: now, into: &outbox)
                    performEffects(of: index)
                }
            }
            waiting.removeAll {
                nodes[$0].machine?.ownState.holdings.first?.layers.isEmpty == false
            }
            let newCount = nodes.count - waiting.count - report.readyTimes.count
            report.readyTimes += repeatElement(now.since(start), count: newCount)
        }
        return report
    }
}
