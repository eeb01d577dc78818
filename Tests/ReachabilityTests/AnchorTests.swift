import Identity
import Primitives
import Reachability
import Testing

/// Which home relays a record lists, and at which addresses.
struct AnchorTests {
    private let now = Instant.origin + .hours(1)
    private let neighbor = PeerAddress(192, 168, 1, 2, port: 7)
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

    /// The home relays of a node at `own`, which a neighbor on the LAN sees at `seen`.
    private func anchors(own: PeerAddress, seen: PeerAddress, beside peers: [RelayCandidate] = [])
        -> [PeerAddress]
    {
        var core = ReachabilityCore(local: [own], advertised: [])
        core.setHostAddress(PeerAddress(192, 168, 1, 3, port: 7))
        let record = NodeRecord(
            keys: .seeded(9, suite: .simulated), sequence: 1, addresses: [neighbor])
        core.observed(seen, by: client, from: neighbor, at: now)
        core.chooseAnchors(
            among: peers, neighbors: [RelayCandidate(record, at: neighbor, isLink: true)], count: 3)
        core.judge(isVolunteer: true, at: now)
        return core.reach.anchors.map(\.address)
    }

    @Test func `a guest lists a neighbor beyond its host's NAT, also beside public relays`() {
        let (own, seen) = (
            PeerAddress(172, 17, 0, 2, port: 7), PeerAddress(192, 168, 1, 3, port: 99)
        )
        #expect(anchors(own: own, seen: seen) == [neighbor])
        let listed = anchors(
            own: own, seen: seen, beside: (1...4).map { candidate($0, isDualStack: false) })
        #expect(listed.count == 3 && listed.contains(neighbor))
    }

    @Test func `another subnet, a forwarded port and a neighbor's proxy are no NAT`() {
        let own = PeerAddress(172, 17, 0, 2, port: 7)
        #expect(anchors(own: own, seen: own).isEmpty)
        #expect(anchors(own: own, seen: PeerAddress(192, 168, 1, 3, port: 7)).isEmpty)
        #expect(
            anchors(
                own: PeerAddress(192, 168, 1, 4, port: 7), seen: PeerAddress(127, 0, 0, 1, port: 99)
            ).isEmpty)
    }

    @Test func `a node with a public IPv4 address of its own lists no anchors`() {
        #expect(anchors(at: ipv4(100), among: [candidate(1, isDualStack: true)]).isEmpty)
    }
}
