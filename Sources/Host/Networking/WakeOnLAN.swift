import Discovery
import Glibc
import Platform
package import Primitives

/// Sends magic packets, and finds the network adapter on which this computer would receive one.
package enum WakeOnLAN {
    /// An Ethernet or Wi-Fi adapter of this computer.
    package struct Adapter: Hashable, Sendable {
        package let name: String
        package let macAddress: [UInt8]
        package let host: PeerAddress
        /// Whether the kernel lets the device wake the computer; nil if that can't be read. Drivers
        /// keep it in step with ethtool's `wol`, which only root may query.
        package let isEnabled: Bool?

        /// Reads an adapter's directory in sysfs. Nil if it has no MAC address.
        package init?(_ name: String, host: PeerAddress, in directory: String = "/sys/class/net") {
            func line(_ file: String) -> Substring? {
                Files.text("\(directory)/\(name)/\(file)")?.prefix { !$0.isNewline }
            }
            let bytes = line("address")?.split(separator: ":").compactMap { UInt8($0, radix: 16) }
            guard let bytes, bytes.count == 6 else { return nil }
            (self.name, macAddress, self.host) = (name, bytes, host)
            isEnabled = line("device/power/wakeup").map { $0 == "enabled" }
        }
    }

    /// The discard port, which is customary. An adapter looks only at the payload.
    private static let port: UInt16 = 9

    /// The adapter that has Wake-on-LAN enabled, or else the one that is most likely on the LAN.
    package static func ownAdapter() -> Adapter? {
        let adapters = links.compactMap { link -> Adapter? in
            var name = [CChar](repeating: 0, count: Int(IF_NAMESIZE))
            // The array has the size that the call requires.
            guard unsafe if_indextoname(link.index, &name) != nil else { return nil }
            let bytes = name.prefix { $0 != 0 }.map { UInt8(truncatingIfNeeded: $0) }
            return Adapter(String(decoding: bytes, as: UTF8.self), host: link.addresses[0].address)
        }
        return adapters.first { $0.isEnabled == true } ?? adapters.first
    }

    /// The broadcast address that reaches another computer. Nil if that is in none of this
    /// computer's subnets, so that no MAC address is broadcast on a foreign network.
    package static func broadcast(reaching host: PeerAddress) -> PeerAddress? {
        let own = links.flatMap(\.addresses)
        guard !own.contains(where: { $0.address.hasSameHost(as: host) }) else { return nil }
        return own.first { $0.reaches(host) }?.broadcast(port: port)
    }

    /// Broadcasts one magic packet: six bytes of 0xFF, and the MAC address sixteen times. Like any
    /// datagram, it may be lost without an error.
    package static func wake(_ macAddress: [UInt8], at host: PeerAddress) {
        guard let target = broadcast(reaching: host),
            let socket = try? Descriptor(
                Glibc.socket(
                    AF_INET, CInt(SOCK_DGRAM.rawValue | SOCK_CLOEXEC.rawValue), 0), "socket")
        else { return }
        let packet =
            Array(repeating: 0xFF, count: 6) + repeatElement(macAddress, count: 16).joined()
        var (isAllowed, address) = (CInt(1), sockaddr_in())
        (address.sin_family, address.sin_port) = (sa_family_t(AF_INET), target.port.bigEndian)
        address.sin_addr.s_addr = UInt32(truncatingIfNeeded: target.low).bigEndian
        // Each pointer is to a local value, and is passed with that value's size.
        unsafe setsockopt(socket.number, SOL_SOCKET, SO_BROADCAST, &isAllowed, 4)
        unsafe withUnsafeBytes(of: address) { name in
            _ = unsafe sendto(
                socket.number, packet, packet.count, CInt(MSG_DONTWAIT),
                name.baseAddress?.assumingMemoryBound(to: sockaddr.self), socklen_t(name.count))
        }
    }

    private static var links: [Link] { Link.all(where: \.isIPv4) }
}
