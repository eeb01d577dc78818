internal import Identity
internal import Primitives
internal import Wire

/// A second model in a rush hour, on 3% of the light nodes. That is the worst case for its topics:
/// each holder must publish, since it may be the only one, and each client must ask the DHT.
final class NicheModel {
    private static let nodesPerHolder = 33
    /// For each holder, a new client looks for the model this often.
    private static let searchInterval = Interval.minutes(10)
    /// About as many publications a round as production nodes make mandatory.
    private static let mandatoryCount = 48
    private static let windows = [LayerRange(0, 3), LayerRange(3, 6), LayerRange(5, 8)]

    /// The searches that have ended, and those that found a running holder of every layer.
    private(set) var searches = LookupFigures()
    private let manifest: ModelManifest
    private unowned let world: World
    private let light: LightNodes

    init(on light: LightNodes, in world: World) {
        (self.light, self.world) = (light, world)
        let author = NodeKeys.seeded(0, suite: .simulated)
        manifest =
            SimulatedModel(layerCount: 8, hiddenSize: 4, name: "niche", keys: author).manifest
            .manifest
        light.watchSearch = { [unowned self] model, ads in
            guard model.digest == manifest.digest else { return }
            searches.count += 1
            if Set(ads.flatMap(\.holding.layers.range)).count == model.layerCount {
                searches.foundCount += 1
            }
        }
    }

    private var holderCount: Int { light.count / Self.nodesPerHolder }

    /// Runs the world while every holder publishes once.
    func spread(during time: Interval) {
        guard holderCount > 0 else { return world.run(for: time) }
        for holder in (0..<holderCount).shuffled(using: &world.random) {
            publish(holder)
            world.run(for: time / holderCount)
        }
    }

    /// Starts the publications and searches of a slice of time.
    func advance(by time: Interval) {
        let holderSeconds = Double(holderCount) * time.seconds
        world.times(holderSeconds / RushHour.republishInterval.seconds) {
            publish(world.random.below(holderCount))
        }
        world.times(holderSeconds / Self.searchInterval.seconds) {
            light.findHolders(of: manifest, from: world.random.below(light.count))
        }
    }

    private func publish(_ holder: Int) {
        light.publish(
            Self.windows[holder % Self.windows.count], of: manifest,
            isOptional: world.random.below(holderCount) >= Self.mandatoryCount,
            from: holder * Self.nodesPerHolder)
    }
}
