import Identity
import MeshNode
import Primitives
import Simulation
import TestNetwork

/// A mesh in which some nodes are at home, behind routers.
final class HomeNetwork {
    let network = NodeNetwork()
    private var routers: [(router: SimulatedRouter, inside: Set<PeerAddress>)] = []
    private var homeCount: UInt8 = 0
    /// Of the nodes added from now on.
    var flags: RecordFlags = []

    init() {
        let log = network.filter
        network.filter = { [unowned self] packet in
            guard log(&packet) else { return false }
            return pass(&packet)
        }
    }

    /// What becomes of a packet on its way through the routers.
    private func pass(_ packet: inout NodeNetwork.Packet) -> Bool {
        let home = routers.firstIndex { $0.inside.contains(packet.from) }
        if let home, routers[home].inside.contains(packet.to) { return true }
        if let home {
            packet.from = routers[home].router.translate(
                packet.from, to: packet.to, at: network.now)
        }
        guard !packet.to.isPrivate else { return false }
        for (router, inside) in routers {
            let isThere =
                router.kind == .firewall
                ? inside.contains(packet.to)
                : packet.to.high == router.host.high && packet.to.low == router.host.low
            guard isThere else { continue }
            guard let inner = router.receiver(of: packet.to, from: packet.from, at: network.now)
            else { return false }
            packet.to = inner
        }
        return true
    }

    /// A node that anybody can call.
    func addOpen(_ number: UInt8, meeting others: [Peer] = [], layers: Int? = nil) -> Peer {
        add(
            number, at: PeerAddress(203, 0, number, 1, port: 4_000), meeting: others,
            layers: layers)
    }

    /// A node behind a router of its own.
    func addHome(
        _ number: UInt8, _ kind: SimulatedRouter.Kind, meeting others: [Peer] = [],
        layers: Int? = nil
    ) -> (Peer, SimulatedRouter) {
        let host = PeerAddress(198, 51, number, 1, port: 1)
        let router = SimulatedRouter(kind, host: host)
        let address =
            kind == .firewall
            ? PeerAddress(198, 51, number, 9, port: 4_000)
            : PeerAddress(192, 168, number, 9, port: 4_000)
        routers.append((router, [address]))
        return (add(number, at: address, meeting: others, layers: layers), router)
    }

    /// An observing client on a public host, which has received the states that `peer` knows.
    func addClient(_ number: UInt8, at address: PeerAddress? = nil, meeting peer: Peer) -> Peer {
        let client = network.add(number, flags: .transient, isSilentOnAddress: true) {
            $0.isObserver = true
        }
        client.address = address ?? PeerAddress(203, 0, number, 1, port: 50_000)
        network.with(client) { $0.meet([peer.address], at: network.now, into: &$1) }
        network.run(for: .seconds(1)) { client.knows(peer) }
        return client
    }

    /// Whether a dial leads to a session in time.
    func dials(_ peer: Peer, from client: Peer, within time: Interval) -> Bool {
        network.with(client) { $0.reach(peer.id, at: network.now, into: &$1) }
        return network.run(for: time) { client.has(peer) }
    }

    /// One more node behind a router.
    func addRoommate(_ number: UInt8, of peer: Peer, meeting others: [Peer] = []) -> Peer {
        var address = peer.address
        address.low += UInt64(number)
        for index in routers.indices where routers[index].inside.contains(peer.address) {
            routers[index].inside.insert(address)
        }
        return add(number, at: address, meeting: others)
    }

    private func add(
        _ number: UInt8, at address: PeerAddress, meeting others: [Peer], layers: Int? = nil
    ) -> Peer {
        let peer = network.add(
            number, flags: flags, layers: layers, isSilentOnAddress: true)
        peer.address = address
        network.with(peer) {
            $0.networkChanged(to: [address], at: self.network.now, into: &$1)
            $0.meet(others.map(\.address), at: self.network.now, into: &$1)
        }
        return peer
    }
}
