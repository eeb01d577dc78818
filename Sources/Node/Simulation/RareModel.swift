internal import Pipelines
internal import Identity
internal import MeshNode
internal import Pieces
public import Primitives
internal import Wire

extension World {
    /// Gives each of some models to a single node, and has another node search for its digest.
    /// Returns how long each search took, or nil if it found nothing in 15 s.
    public static func findRareModels(_ count: Int, in settings: WorldSettings) -> [Interval?] {
        let world = World(settings)
        world.advance(to: world.now + .seconds(20))
        let models = (0..<count).map {
            world.add(world.rareModel($0), at: $0, isServed: $0 % 2 == 0)
        }
        world.advance(to: world.now + .seconds(15))
        var times = [Interval?](repeating: nil, count: count)
        let start = world.now
        world.watch = { [unowned world] effect, _ in
            guard case .storeManifest(let found) = effect,
                let number = models.firstIndex(of: found.manifest.digest)
            else { return }
            times[number] = times[number] ?? world.now.since(start)
        }
        for (model, index) in zip(models, world.nodes.indices.reversed()) {
            world.nodes[index].machine?.node.findModel(
                .digest(model), isServed: false, at: start, into: &world.outbox)
            world.performEffects(of: index)
        }
        for _ in 0..<15 where times.contains(nil) { world.advance(to: world.now + .seconds(1)) }
        return times
    }

    /// Gives one model to some nodes, and has all others send a request for it. Returns the holder
    /// that each of those chose whose neighborhood had none.
    public static func serveDistantClients(holderCount: Int, in settings: WorldSettings) -> [NodeID]
    {
        let world = World(settings)
        world.advance(to: world.now + internetJoinTime + .seconds(5))
        let rare = world.rareModel(0)
        for index in 0..<holderCount { world.add(rare, at: index, isServed: true) }
        world.advance(to: world.now + .seconds(15))
        var chosen: [NodeID] = []
        world.watch = { effect, _ in
            if case .event(.requestOpened(_, let chain)) = effect { chosen.append(chain[0].node) }
        }
        for index in holderCount..<world.nodes.count {
            guard let machine = world.nodes[index].machine,
                machine.knownStates.allSatisfy({ $0.state.holding(of: rare.digest) == nil })
            else { continue }
            machine.node.addModel(
                rare.manifest, pieces: Array(repeating: .absent, count: 3), isServed: false,
                at: world.now, into: &world.outbox)
            _ = machine.node.openRequest(
                model: rare.digest, positionLimit: 8, patience: .seconds(10), at: world.now,
                into: &world.outbox)
            world.performEffects(of: index)
        }
        world.advance(to: world.now + .seconds(10))
        return chosen
    }

    private func rareModel(_ number: Int) -> SimulatedModel {
        SimulatedModel(
            layerCount: 2, hiddenSize: 8 + number, name: "rare-\(number)", keys: nodes[number].keys)
    }

    @discardableResult
    private func add(_ rare: SimulatedModel, at index: Int, isServed: Bool) -> Digest {
        nodes[index].machine?.node.addModel(
            rare.manifest, pieces: Array(repeating: .complete, count: 3), isServed: isServed,
            at: now, into: &outbox)
        performEffects(of: index)
        return rare.manifest.manifest.digest
    }
}
