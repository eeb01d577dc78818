import CLinux
import Discovery
import Glibc
public import Primitives

extension PeerAddress {
    init(_ address: bored_address) {
        self.init(high: address.high, low: address.low, port: address.port)
    }

    var system: bored_address { bored_address(high: high, low: low, port: port, scope: 0) }
}

/// The reason a peer's host name could not be resolved.
public enum ResolveError: Error, Hashable, Sendable, CustomStringConvertible {
    /// A peer's address is neither `host:port` nor an IP address with a port.
    case malformed(String)
    /// The DNS server did not respond to the lookup of a peer's host name. A retry may succeed.
    case temporary(String)
    /// The peer's host name does not exist in DNS.
    case unknown(String)

    public var description: String {
        switch self {
        case .malformed(let text): "'\(text)' is not an address: expected host:port"
        case .temporary(let host): "the host '\(host)' cannot be resolved right now"
        case .unknown(let host): "the host '\(host)' was not found"
        }
    }
}

/// A peer's unresolved `host:port`, where the host is a name or an IP address.
public struct PeerName: Hashable, Sendable {
    private let address: PeerAddress?
    private let host: String
    private let port: UInt16

    /// Parses a peer's `host:port` without a DNS lookup. Throws if the text is malformed.
    public init(_ text: String) throws(ResolveError) {
        address = PeerAddress(text) ?? Self.withoutZone(text)
        if let address {
            (host, port) = ("", address.port)
            return
        }
        guard let colon = text.lastIndex(of: ":"), colon != text.startIndex,
            let port = UInt16(text[text.index(after: colon)...]),
            !text[..<colon].contains(":"), !text[..<colon].contains(where: \.isWhitespace)
        else { throw .malformed(text) }
        host = String(text[..<colon])
        self.port = port
    }

    /// Parses `[fe80::1%eth0]:7777`. The zone is dropped, since the socket finds the interface.
    private static func withoutZone(_ text: String) -> PeerAddress? {
        guard let start = text.firstIndex(of: "%"), let end = text[start...].firstIndex(of: "]"),
            let address = PeerAddress(String(text[..<start]) + text[end...])
        else { return nil }
        return address.isIPv6LinkLocal ? address : nil
    }

    /// Resolves a peer's host name to its distinct IP addresses. Blocks for seconds if no DNS
    /// server responds. Throws `temporary` or `unknown`.
    public func addresses() throws(ResolveError) -> [PeerAddress] {
        if let address { return [address] }
        var list = [bored_address](
            repeating: bored_address(), count: Limits.resolvedAddressCount)
        // The array's capacity is passed with it, and the C string is valid during the call.
        let status = unsafe bored_resolve(host, port, &list, CInt(list.count))
        guard status >= 0 else {
            let isLasting = status == EAI_NONAME || status == EAI_FAIL
            throw isLasting ? .unknown(host) : .temporary(host)
        }
        var addresses: [PeerAddress] = []
        for address in list.prefix(Int(status)).map(PeerAddress.init)
        where !addresses.contains(address) {
            addresses.append(address)
        }
        guard !addresses.isEmpty else { throw .unknown(host) }
        return addresses
    }
}

/// The result of probing an unresponsive UDP address, used to explain a failed connection.
public enum PortState: Hashable, Sendable {
    /// No program is listening on the probed UDP port.
    case closed
    /// There is no route to the probed address: this machine has no network, or none of that
    /// address family.
    case noRoute
    /// The probe of a UDP address got no reply. The machine may be off or behind a firewall, or the
    /// listener is ignoring this node.
    case silent

    /// Probes a UDP address to find out why it does not respond, waiting about one round trip of a
    /// slow link for a reply.
    public init(of address: PeerAddress) {
        var name = address.system
        // The structure is valid for the duration of the call.
        switch unsafe -bored_udp_knock(&name, 300) {
        case 0: self = .silent
        case ECONNREFUSED: self = .closed
        // Without an interface, the probe cannot be sent.
        case EINVAL where address.isIPv6LinkLocal: self = .silent
        default: self = .noRoute
        }
    }
}
