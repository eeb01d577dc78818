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
        let models = (0..<count).map { world.addRareModel(at: $0, isServed: $0 % 2 == 0) }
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

    private func addRareModel(at index: Int, isServed: Bool) -> Digest {
        let rare = SimulatedModel(
            layerCount: 2, hiddenSize: 8 + index, name: "rare-\(index)", keys: nodes[index].keys)
        nodes[index].machine?.node.addModel(
            rare.manifest, pieces: Array(repeating: .complete, count: 3), isServed: isServed,
            at: now, into: &outbox)
        performEffects(of: index)
        return rare.manifest.manifest.digest
    }
}
