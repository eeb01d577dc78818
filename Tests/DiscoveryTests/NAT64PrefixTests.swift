import Discovery
import Primitives
import Testing

/// NAT64 prefix discovery and address translation.
struct NAT64PrefixTests {
    private func address(_ text: String) throws -> PeerAddress {
        try #require(PeerAddress(text + ":7777"))
    }

    /// The second address of each pair is 192.0.2.33, as in RFC 6052 section 2.4.
    @Test(arguments: [
        ("2001:db8:c000:aa::", "2001:db8:c000:221::"),
        ("2001:db8:1c0:0:aa::", "2001:db8:1c0:2:21::"),
        ("2001:db8:122:c000:0:aa00::", "2001:db8:122:c000:2:2100::"),
        ("2001:db8:122:3c0:0:aa::", "2001:db8:122:3c0:0:221::"),
        ("2001:db8:122:344:c0:0:ab00:0", "2001:db8:122:344:c0:2:2100:0"),
        ("64:ff9b::c000:aa", "64:ff9b::c000:221"),
    ])
    func `a prefix of each length translates in both directions`(
        discovered: String, translated: String
    ) throws {
        let prefix = try #require(NAT64Prefix(synthesized: try address("[\(discovered)]")))
        let (ipv4, ipv6) = (try address("192.0.2.33"), try address("[\(translated)]"))
        #expect(prefix.synthesize(ipv4) == ipv6)
        #expect(prefix.extract(ipv6) == ipv4)
    }

    @Test(arguments: ["127.0.0.1", "192.168.1.2", "[2001:db8::c000:221]", "[64:ff9b::7f00:1]"])
    func `private and native addresses are left alone`(text: String) throws {
        let prefix = try #require(NAT64Prefix(synthesized: try address("[64:ff9b::c000:aa]")))
        let other = try address(text)
        #expect(prefix.synthesize(other) == other && prefix.extract(other) == other)
    }

    @Test(arguments: ["192.0.0.170", "[2001:db8::1]"])
    func `a resolver without DNS64 yields no prefix`(text: String) throws {
        #expect(NAT64Prefix(synthesized: try address(text)) == nil)
    }
}
