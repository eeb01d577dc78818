import CLinux
import CMulticast
import Discovery
import Glibc
import Platform
import Primitives

/// A network interface on a shared link, such as a LAN, with this machine's addresses on it.
struct Link: Hashable {
    let index: UInt32
    /// The best `bored_interface` kind among the addresses. Lower is more likely to be the LAN.
    let rank: UInt8
    let hasMulticast: Bool
    let addresses: [LinkAddress]

    /// This machine's interfaces on shared links that have an address accepted by `isUsable`, in
    /// order of rank.
    static func all(where isUsable: (PeerAddress) -> Bool = { _ in true }) -> [Link] {
        let entries = ((try? bored_interface.all()) ?? []).filter {
            $0.is_shared != 0 && $0.index != 0 && isUsable($0.host)
        }
        var seen: Set<UInt32> = []
        return entries.filter { seen.insert($0.index).inserted }.map { best in
            let own = entries.filter { $0.index == best.index }
            let (ipv4, ipv6) = (own.filter(\.host.isIPv4), own.filter { !$0.host.isIPv4 })
            let routable = ipv4 + ipv6.filter { !$0.host.isIPv6LinkLocal }
            let linkLocal = ipv6.filter(\.host.isIPv6LinkLocal)
            return Link(
                index: best.index, rank: best.kind, hasMulticast: best.has_multicast != 0,
                addresses: (routable.prefix(Limits.linkAddressCount) + linkLocal.prefix(1)).map {
                    LinkAddress($0.host, hostBitCount: $0.mask.low.trailingZeroBitCount)
                })
        }
    }

    /// Those of `links` on which nodes are looked for.
    static func searched(among links: [Link] = all()) -> [Link] {
        Array(links.filter(\.hasMulticast).prefix(Limits.localLinkCount))
    }
}

/// An IPv4 or IPv6 socket for multicast DNS on one link.
final class LinkSocket {
    /// The number of multicasts in a row without an echo that indicate a firewall. A node sends
    /// this many in its first two seconds, but never at once.
    private static let blockedCount = 4

    let descriptor: Descriptor
    let link: Link
    /// Whether the socket has the mDNS port and group. Otherwise only unicast replies arrive.
    let isMember: Bool
    private let isIPv4: Bool
    /// The kernel echoes a member's multicasts back to it, through the firewall's outbound and
    /// inbound rules.
    private var lastMulticast: [UInt8] = []
    private var missingEchoCount = 0
    private var hasHeardEcho = false

    var isBlocked: Bool { missingEchoCount >= Self.blockedCount }
    var isWorking: Bool { hasHeardEcho && !isBlocked }
    /// Whether a socket that is no member could now be replaced with one that is.
    var canJoin: Bool { !isMember && LinkSocket(link, isIPv4: isIPv4, isMember: true) != nil }

    private init?(_ link: Link, isIPv4: Bool, isMember: Bool) {
        let status = bored_link_open(CInt(link.index), isIPv4 ? 1 : 0, isMember ? 1 : 0)
        do { descriptor = try Descriptor(status, "open a link") } catch { return nil }
        self.link = link
        self.isIPv4 = isIPv4
        self.isMember = isMember
    }

    /// Opens one mDNS socket for each address family of a network interface, skipping any that fail
    /// to open. One that cannot be a member falls back to an ephemeral port.
    static func open(_ link: Link, isMember: Bool) -> [LinkSocket] {
        [true, false].filter { isIPv4 in link.addresses.contains { $0.address.isIPv4 == isIPv4 } }
            .compactMap { isIPv4 in
                let member = isMember ? LinkSocket(link, isIPv4: isIPv4, isMember: true) : nil
                return member ?? LinkSocket(link, isIPv4: isIPv4, isMember: false)
            }
    }

    /// Sends an mDNS message to one host on the link, or to the multicast group. A failed send
    /// counts as packet loss.
    func send(_ bytes: [UInt8], to target: PeerAddress? = nil) {
        var name = (target ?? LocalSwarm.groups[isIPv4 ? 0 : 1]).system
        var (own, size) = (bored_address(), Int32(bytes.count))
        // One datagram; all arguments are valid for the duration of the call.
        let status = unsafe bored_udp_send(
            descriptor.number, isIPv4 ? 1 : 0, 0, bytes, size, &size, &name, &own, 1)
        // A firewall causes EPERM. Other errors pass, as when an IPv6 address is still tentative.
        guard isMember, target == nil, status > 0 || status == -EPERM else { return }
        lastMulticast = bytes
        missingEchoCount += 1
    }

    /// Calls `body` with each mDNS message that is waiting on the socket.
    func receive(_ body: (_ bytes: [UInt8], _ source: PeerAddress) -> Void) {
        let byteCount = Limits.localMessageByteCount
        var slab = [UInt8](repeating: 0, count: byteCount)
        var (size, each): (Int32, Int32) = (0, 0)
        var (source, own) = (bored_address(), bored_address())
        // Bound the work per turn. Any excess waits for the next one.
        for _ in 0..<Limits.localReplyCount {
            // One slot of the slab's size.
            let count = unsafe bored_udp_receive(
                descriptor.number, &slab, Int32(byteCount), &size, &each, &source, &own, 1)
            guard count > 0 else { return }
            guard size > 0 else { continue }
            let bytes = Array(slab.prefix(Int(size)))
            if bytes == lastMulticast { (hasHeardEcho, missingEchoCount) = (true, 0) }
            body(bytes, PeerAddress(source))
        }
    }
}
