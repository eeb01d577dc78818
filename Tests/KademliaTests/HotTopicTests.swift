import Identity
import Kademlia
import Primitives
import TestFigures
import TestNetwork
import Testing
import Wire

/// Tests a topic under which many nodes publish.
@Suite(.slow) struct HotTopicTests {
    private let world = KademliaNetwork(count: 150, seed: 4)
    private let model = Digest(.zero)
    private var topic: NodeID { Topic.layers(of: model, block: 0) }

    init() { world.bootstrap(settling: .seconds(60)) }

    /// Returns how many nodes have stored the record.
    @discardableResult
    private func publish(_ layers: LayerRange, by index: Int, isOptional: Bool = true) -> Int {
        let ad = Ad(
            holding: Holding(model: model, layers: layers, layerCount: 4, hasEnds: false),
            sequence: 1,
            lifetimeSeconds: 3_600, record: world.nodes[index].record, keys: world.nodes[index].keys
        )
        world.act(index) {
            $0.publish(ad, topics: [topic], isOptional: isOptional, at: $1, into: &$2)
        }
        world.run(for: .seconds(2))
        for case .published(_, let count) in world.takeEvents(index) { return count }
        return 0
    }

    private func find(by index: Int) -> (ads: [Ad], queryCount: UInt64) {
        var served: UInt64 { world.nodes.reduce(0) { $0 + $1.core.counters.requestsServed } }
        let before = served
        _ = world.act(index) {
            $0.findAds(topic: topic, wanted: 64, urgent: true, at: $1, into: &$2)
        }
        func result() -> [Ad]? {
            for case .foundAds(_, let ads) in world.takeEvents(index) { return ads }
            return nil
        }
        for _ in 0..<300 {
            world.run(for: .milliseconds(10))
            if let ads = result() { return (ads, served - before) }
        }
        return ([], 0)
    }

    @Test func `holders and clients stop short of a well supplied topic, unless they insist`() {
        let counts = (0..<30).map { publish(LayerRange(0, 4), by: $0) }
        #expect(counts.prefix(10).allSatisfy { $0 >= 16 })
        #expect(counts.dropFirst(10).allSatisfy { (1..<16).contains($0) })
        #expect(publish(LayerRange(0, 4), by: 30, isOptional: false) >= 16)
        let (first, second) = (find(by: 100), find(by: 100))
        show("queries: \(first.queryCount), then \(second.queryCount)")
        #expect(first.ads.count >= 10 && first.queryCount < 16 && second.queryCount >= 16)
    }

    @Test func `the only holder of a layer is found among many of the others`() {
        for index in 0..<20 { publish(LayerRange(0, 3), by: index) }
        #expect(publish(LayerRange(3, 4), by: 20) >= 16)
        for client in 100..<105 {
            #expect(find(by: client).ads.contains { $0.record.id == world.id(20) })
        }
    }
}
