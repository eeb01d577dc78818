import Identity
import MeshSession
import Networking
import Primitives
import Testing

/// Tests the diagnosis of bootstrap peers that don't respond.
struct BootstrapPeersTests {
    private let loopback = PeerAddress(127, 0, 0, 1, port: 7_777)
    private let remote = PeerAddress(192, 0, 2, 7, port: 7_777)

    private func silence(_ states: [(PeerAddress, PortState)]) -> BootstrapPeers.Silence {
        BootstrapPeers(addresses: states.map(\.0), swarm: "home").silence { address in
            states.first { $0.0 == address }?.1 ?? .silent
        }
    }

    @Test func `a cause is named only if all ports show it`() {
        #expect(silence([(loopback, .closed), (remote, .closed)]) == .notRunning)
        #expect(silence([(remote, .noRoute)]) == .noRoute)
        #expect(silence([(loopback, .silent)]) == .portInUse)
        #expect(silence([(loopback, .silent), (remote, .silent)]) == .unexplained)
        #expect(silence([(loopback, .closed), (remote, .noRoute)]) == .unexplained)
    }
}
