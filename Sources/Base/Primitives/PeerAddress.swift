/// An IP address and UDP port. IPv4 is held in its IPv6-mapped form (RFC 4291 section 2.5.5.2).
public struct PeerAddress: Hashable, Comparable, Sendable, CustomStringConvertible {
    public var high: UInt64
    public var low: UInt64
    public var port: UInt16

    @inline(always)
    public init(high: UInt64, low: UInt64, port: UInt16) {
        self.high = high
        self.low = low
        self.port = port
    }

    /// Creates an IPv4 address from its four octets.
    public init(_ a: UInt8, _ b: UInt8, _ c: UInt8, _ d: UInt8, port: UInt16) {
        let word = UInt64(a) << 24 | UInt64(b) << 16 | UInt64(c) << 8 | UInt64(d)
        self.init(high: 0, low: 0x0000_FFFF_0000_0000 | word, port: port)
    }

    public var isIPv4: Bool { high == 0 && low >> 32 == 0xFFFF }

    /// Whether the IP address is a loopback address: 127.0.0.0/8 or ::1.
    public var isLoopback: Bool {
        isIPv4 ? (low >> 24) & 0xFF == 127 : high == 0 && low == 1
    }

    /// Whether the address is 0.0.0.0 or ::, or the port is 0. No peer can be reached there.
    public var isUnspecified: Bool {
        port == 0 || (high == 0 && (low == 0 || low == 0x0000_FFFF_0000_0000))
    }

    /// Whether the address is multicast, broadcast, or in IPv4's reserved 0.0.0.0/8 or 240.0.0.0/4.
    /// No peer has such an address.
    public var isOfNoHost: Bool {
        isIPv4 ? !(1..<224).contains((low >> 24) & 0xFF) : high >> 56 == 0xFF
    }

    /// Whether the IP address is private: loopback, RFC 1918, link-local, carrier NAT (RFC 6598) or
    /// unique local (RFC 4193).
    public var isPrivate: Bool {
        if isLoopback { return true }
        guard isIPv4 else { return high >> 57 == 0xFC >> 1 || high >> 54 == 0xFE80 >> 6 }
        let (a, b) = ((low >> 24) & 0xFF, (low >> 16) & 0xFF)
        return a == 10 || (a == 172 && b & 0xF0 == 16) || (a == 192 && b == 168)
            || (a == 169 && b == 254) || (a == 100 && b & 0xC0 == 64)
    }

    /// The /24 of an IPv4 address or the /48 of an IPv6 address, whose hosts may share an owner.
    public var prefix: UInt64 { isIPv4 ? low >> 8 : high >> 16 | 1 << 63 }

    /// Whether two socket addresses have the same IP address, ignoring their ports.
    public func hasSameHost(as other: PeerAddress) -> Bool {
        high == other.high && low == other.low
    }

    public static func < (left: PeerAddress, right: PeerAddress) -> Bool {
        if left.high != right.high { return left.high < right.high }
        if left.low != right.low { return left.low < right.low }
        return left.port < right.port
    }

    public var description: String { "\(host):\(port)" }

    /// The IP address as text, without its port. IPv6 is in brackets, in the short form of RFC
    /// 5952.
    public var host: String {
        if isIPv4 {
            return [24, 16, 8, 0].map { String((low >> UInt64($0)) & 0xFF) }.joined(separator: ".")
        }
        let groups = [high, low].flatMap { word in
            [48, 32, 16, 0].map { (word >> UInt64($0)) & 0xFFFF }
        }
        // The first longest run of two or more zero groups becomes "::".
        var zeros = 0..<1
        for start in groups.indices {
            let end = groups[start...].firstIndex { $0 != 0 } ?? groups.count
            if end - start > zeros.count { zeros = start..<end }
        }
        func text(_ part: ArraySlice<UInt64>) -> String {
            part.map { String($0, radix: 16) }.joined(separator: ":")
        }
        guard zeros.count > 1 else { return "[\(text(groups[...]))]" }
        return "[\(text(groups[..<zeros.lowerBound]))::\(text(groups[zeros.upperBound...]))]"
    }

    /// Parses `a.b.c.d:port` or `[v6]:port`. Host names are not resolved.
    public init?(_ text: some StringProtocol) {
        guard let colon = text.lastIndex(of: ":"),
            let port = UInt16(text[text.index(after: colon)...])
        else { return nil }
        let host = text[..<colon]
        if host.hasPrefix("["), host.hasSuffix("]") {
            guard let (high, low) = parseIPv6(host.dropFirst().dropLast()) else { return nil }
            self.init(high: high, low: low, port: port)
            return
        }
        let parts = host.split(separator: ".", omittingEmptySubsequences: false).map { UInt8($0) }
        guard parts.count == 4, let a = parts[0], let b = parts[1], let c = parts[2],
            let d = parts[3]
        else { return nil }
        self.init(a, b, c, d, port: port)
    }
}

/// Parses an IPv6 address (RFC 4291 section 2.2) into its high and low words.
private func parseIPv6(_ text: some StringProtocol) -> (UInt64, UInt64)? {
    let halves = String(text).split(separator: "::", omittingEmptySubsequences: false)
    guard halves.count <= 2 else { return nil }
    let groups = halves.map { half in half.split(separator: ":").map { UInt16($0, radix: 16) } }
    var values = groups[0]
    if groups.count == 2 {
        let missing = 8 - groups[0].count - groups[1].count
        guard missing >= 1 else { return nil }
        values += Array(repeating: 0, count: missing) + groups[1]
    }
    guard values.count == 8, !values.contains(nil) else { return nil }
    let words = values.compactMap { $0 }.map { UInt64($0) }
    let high = words[0] << 48 | words[1] << 32 | words[2] << 16 | words[3]
    return (high, words[4] << 48 | words[5] << 32 | words[6] << 16 | words[7])
}
