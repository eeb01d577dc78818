public import Primitives

/// The IPv6 prefix under which a network's NAT64 gateway represents IPv4 hosts (RFC 6052).
public struct NAT64Prefix: Hashable, Sendable {
    /// The IPv4-only host name that is resolved to discover a network's NAT64 prefix: a DNS64
    /// resolver synthesizes AAAA records for it (RFC 7050).
    public static let discoveryName = "ipv4only.arpa"
    /// The IPv4 addresses of `ipv4only.arpa`, 192.0.0.170 and 192.0.0.171, which DNS64 embeds in
    /// the AAAA records that it synthesizes.
    private static let wellKnownHosts: [UInt32] = [0xC000_00AA, 0xC000_00AB]
    private static let bitCounts = [96, 64, 56, 48, 40, 32]

    private let bits: UInt128
    private let bitCount: Int

    /// Extracts the NAT64 prefix from an address that was resolved for `ipv4only.arpa`; nil if
    /// DNS64 did not synthesize that address.
    public init?(synthesized address: PeerAddress) {
        guard !address.isIPv4 else { return nil }
        let found = Self.bitCounts.map { NAT64Prefix(of: address, bitCount: $0) }.first {
            Self.wellKnownHosts.contains($0.embeddedHost(in: address.bits))
        }
        guard let found else { return nil }
        self = found
    }

    private init(of address: PeerAddress, bitCount: Int) {
        bits = address.bits & ~(UInt128.max >> bitCount)
        self.bitCount = bitCount
    }

    /// Embeds a public IPv4 address in the NAT64 prefix, giving the IPv6 address to send its
    /// packets to. Other addresses are returned unchanged.
    public func synthesize(_ address: PeerAddress) -> PeerAddress {
        guard address.isIPv4, !address.isPrivate else { return address }
        var bits = bits
        for (index, shift) in byteShifts.enumerated() {
            bits |= UInt128(address.low >> (24 - 8 * index) & 0xFF) << shift
        }
        return PeerAddress(
            high: UInt64(bits >> 64), low: UInt64(truncatingIfNeeded: bits), port: address.port)
    }

    /// Recovers the IPv4 sender of a packet from a source address in the NAT64 prefix. Other
    /// addresses are returned unchanged.
    public func extract(_ address: PeerAddress) -> PeerAddress {
        let host = UInt64(embeddedHost(in: address.bits))
        let ipv4 = PeerAddress(high: 0, low: 0xFFFF << 32 | host, port: address.port)
        return synthesize(ipv4) == address ? ipv4 : address
    }

    private func embeddedHost(in bits: UInt128) -> UInt32 {
        byteShifts.reduce(0) { $0 << 8 | UInt32(bits >> $1 & 0xFF) }
    }

    /// The bit offsets of the four IPv4 bytes within a NAT64 address. They follow the prefix, but
    /// skip the ninth byte (RFC 6052 section 2.2).
    private var byteShifts: some Sequence<Int> {
        (bitCount / 8..<16).lazy.filter { $0 != 8 }.prefix(4).map { 120 - 8 * $0 }
    }
}

extension PeerAddress {
    fileprivate var bits: UInt128 { UInt128(high) << 64 | UInt128(low) }
}
