public import Primitives

/// One of this machine's addresses on a local network, with the size of its subnet.
public struct LinkAddress: Hashable, Sendable {
    public let address: PeerAddress
    private let hostBitCount: Int

    /// - Parameter hostBitCount: The bits after an IPv4 prefix, such as 8 for a /24. An IPv6 subnet
    ///   counts as a /64, because DHCPv6 assigns addresses without a prefix length.
    public init(_ address: PeerAddress, hostBitCount: Int) {
        self.address = address
        self.hostBitCount = address.isIPv4 ? hostBitCount : 64
    }

    /// Whether another address is in the same subnet, and so can be reached without a router.
    public func reaches(_ other: PeerAddress) -> Bool {
        address.high == other.high && (address.low ^ other.low) >> hostBitCount == 0
    }

    /// The broadcast address of an IPv4 subnet. Nil if it has none (RFC 3021).
    public func broadcast(port: UInt16) -> PeerAddress? {
        guard address.isIPv4, (2..<32).contains(hostBitCount) else { return nil }
        return PeerAddress(
            high: address.high, low: address.low | (1 << hostBitCount - 1), port: port)
    }
}

extension PeerAddress {
    /// Whether the address is in fe80::/10, which every link has for itself (RFC 4007).
    public var isIPv6LinkLocal: Bool { high >> 54 == 0xFE80 >> 6 }
}
