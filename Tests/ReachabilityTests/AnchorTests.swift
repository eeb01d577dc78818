import Identity
import Primitives
import Reachability
import Testing

/// Which home relays a record lists, and at which addresses.
struct AnchorTests {
    private let now = Instant.origin + .hours(1)
    private let client = NodeKeys.seeded(9, suite: .simulated).id

    private func ipv4(_ number: UInt8) -> PeerAddress { PeerAddress(203, 0, number, 1, port: 7) }
    private func ipv6(_ number: UInt8) -> PeerAddress {
        PeerAddress(high: 0x2001_0DB8 << 32 | UInt64(number) << 16, low: 1, port: 7)
    }

    /// A publicly reachable peer with a session over IPv6.
    private func candidate(_ number: UInt8, isDualStack: Bool) -> RelayCandidate {
        let record = NodeRecord(
            keys: .seeded(UInt64(number), suite: .simulated), sequence: 1,
            addresses: isDualStack ? [ipv4(number), ipv6(number)] : [ipv6(number)],
            reach: Reach(ipv4: isDualStack ? .open : .unknown, ipv6: .open))
        return RelayCandidate(record, at: ipv6(number), isLink: !isDualStack)
    }

    /// The home relays of a node that is publicly reachable at `address`.
    private func anchors(at address: PeerAddress, among peers: [RelayCandidate]) -> [PeerAddress] {
        var core = ReachabilityCore(local: [address], advertised: [])
        let origin = address.isIPv4 ? ipv4(9) : ipv6(9)
        core.called(by: client, from: origin, at: now)
        core.observed(address, by: client, from: origin, at: now)
        core.chooseAnchors(among: peers, count: Limits.anchorCount)
        core.judge(isVolunteer: true, at: now)
        #expect(core.reach.isOpen)
        return core.reach.anchors.map(\.address)
    }

    @Test func `an IPv6-only node lists its only anchor under both IP versions`() {
        let listed = anchors(at: ipv6(100), among: [candidate(1, isDualStack: true)])
        #expect(listed == [ipv6(1), ipv4(1)])
    }

    @Test func `one of three anchors of an IPv6-only node can be dialled by IPv4`() {
        let links = (1...4).map { candidate($0, isDualStack: false) }
        let listed = anchors(at: ipv6(100), among: links + [candidate(5, isDualStack: true)])
        #expect(listed.count == 3 && listed.filter(\.isIPv4) == [ipv4(5)])
    }

    @Test func `a node with a public IPv4 address of its own lists no anchors`() {
        #expect(anchors(at: ipv4(100), among: [candidate(1, isDualStack: true)]).isEmpty)
    }
}
