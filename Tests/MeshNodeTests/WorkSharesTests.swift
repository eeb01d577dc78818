import MeshNode
import Pipelines
import Primitives
import TestFigures
import TestNetwork
import Testing
import Wire

/// Tests how a gateway spreads paid requests over equal nodes.
@Suite struct WorkSharesTests {
    /// Sends requests to ten nodes, one after another. Returns how many each has served, and the
    /// median time to the first result.
    private func serve(_ count: Int, isPaid: Bool) throws -> (counts: [Int], median: Interval) {
        let network = NodeNetwork()
        network.link = SimulatedLink(latency: .milliseconds(10), jitter: .milliseconds(1))
        let work = LayerWork(weightCount: 100_000_000, attentionCount: 8_192, window: nil)
        // The gateway's first measurements are too high, as after a handshake on a busy CPU.
        let link = network.link
        network.link = SimulatedLink(latency: .milliseconds(80))
        let peers = (UInt8(1)...11).map { number in
            network.add(
                number, meeting: network.nodes.prefix(1).map(\.address),
                layers: number <= 10 ? NodeNetwork.layerCount : nil
            ) { $0.layerWork = { Array(repeating: work, count: $0.layerCount) } }
        }
        let gateway = peers[10]
        let terms = PaymentTerms(
            currency: "EUR", rates: [.init(from: .first, price: 2, payout: 1)],
            gateways: [.init(member: gateway.id)])
        for peer in peers where isPaid { peer.node.setPaymentTerms(terms) }
        network.run(for: .seconds(30))
        network.link = link
        var times: [Interval] = []
        for index in 0..<count {
            let (start, id) = (network.now, network.open(gateway))
            try #require(network.run(for: .seconds(5)) { gateway.opened[id] != nil })
            network.with(gateway) {
                $0.step(
                    id, position: 0, rowCount: 1, resultCount: 1,
                    rows: Array(repeating: 1, count: 16), at: network.now, into: &$1)
            }
            try #require(network.run(for: .seconds(5)) { gateway.done.count > index })
            times.append(network.now.since(start))
            network.with(gateway) { $0.closeRequest(id, at: network.now, into: &$1) }
            network.run(for: .milliseconds(100))
        }
        return (peers.prefix(10).map(\.computeCount), times.sorted()[count / 2])
    }

    @Test(.slow)
    func `each of ten equal nodes gets at least half the mean, and no request is slower`()
        throws
    {
        let (paid, unpaid) = (try serve(1_000, isPaid: true), try serve(100, isPaid: false))
        show("paid: \(paid.counts), \(paid.median); unpaid: \(unpaid.counts), \(unpaid.median)")
        #expect(paid.counts.allSatisfy { $0 >= 50 }, "\(paid.counts)")
        #expect(paid.median.seconds <= unpaid.median.seconds * 1.05)
    }
}
