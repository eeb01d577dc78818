import CLinux
import CMulticast
import Discovery
import Platform
import Primitives

/// A network interface on a shared link, such as a LAN, with this machine's addresses on it.
struct Link: Hashable {
    let index: Int32
    let addresses: [PeerAddress]

    /// This machine's interfaces on shared links, such as LANs, that have an address accepted by
    /// `isUsable`.
    static func all(where isUsable: (PeerAddress) -> Bool = { _ in true }) -> [Link] {
        var links = [bored_link](repeating: bored_link(), count: Limits.localLinkCount)
        // The array's capacity is passed with it.
        let count = unsafe bored_links(&links, CInt(links.count))
        return links.prefix(Int(max(0, count))).compactMap { link in
            let places = link.addresses
            let addresses = [places.0, places.1, places.2, places.3].prefix(Int(link.count))
                .map(PeerAddress.init).filter(isUsable)
            return addresses.isEmpty ? nil : Link(index: link.index, addresses: addresses)
        }
    }
}

/// An IPv4 or IPv6 socket for multicast DNS on one link.
final class LinkSocket {
    let descriptor: Descriptor
    let link: Link
    private let isIPv4: Bool

    private init(_ link: Link, isIPv4: Bool, isMember: Bool) throws(SystemError) {
        descriptor = try Descriptor(
            bored_link_open(link.index, isIPv4 ? 1 : 0, isMember ? 1 : 0), "open a link")
        self.link = link
        self.isIPv4 = isIPv4
    }

    /// Opens one mDNS socket for each address family of a network interface, skipping any that fail
    /// to open.
    ///
    /// - Parameter isMember: joins the multicast group; otherwise only unicast replies arrive.
    static func open(_ link: Link, isMember: Bool) -> [LinkSocket] {
        [true, false].filter { isIPv4 in link.addresses.contains { $0.isIPv4 == isIPv4 } }
            .compactMap { try? LinkSocket(link, isIPv4: $0, isMember: isMember) }
    }

    /// Sends an mDNS message to one host on the link, or to the multicast group. A failed send
    /// counts as packet loss.
    func send(_ bytes: [UInt8], to target: PeerAddress? = nil) {
        var name = (target ?? LocalSwarm.groups[isIPv4 ? 0 : 1]).system
        var (own, size) = (bored_address(), Int32(bytes.count))
        // One datagram; all arguments are valid for the duration of the call.
        _ = unsafe bored_udp_send(
            descriptor.number, isIPv4 ? 1 : 0, 0, bytes, size, &size, &name, &own, 1)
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
            if size > 0 { body(Array(slab.prefix(Int(size))), PeerAddress(source)) }
        }
    }
}
