import Primitives
import Testing

@Suite struct ProximityTests {
    @Test(arguments: [
        ("127.0.0.9", Proximity.computer), ("[::1]", .computer), ("10.1.2.3", .privateNetwork),
        ("[fd00::1]", .privateNetwork), ("[2001:db8:1:2::9]", .link), ("192.0.2.200", .subnet),
        ("[2001:db8:1:3::9]", .site), ("[2001:db8:2:2::9]", .internet), ("192.0.3.1", .internet),
        // Its first 64 bits are those of every IPv4 address.
        ("[::5]", .internet),
    ])
    func `an address is as near as the smallest network that it shares`(
        host: String, expected: Proximity
    ) throws {
        let own = ["192.0.2.1:1", "[2001:db8:1:2::1]:1"].compactMap { PeerAddress($0) }
        #expect(Proximity(of: try #require(PeerAddress(host + ":7")), from: own) == expected)
    }
}
