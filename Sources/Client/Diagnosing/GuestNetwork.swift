import Networking
import Platform
public import Primitives
import Store

/// A network that exists only inside this computer, between a virtual machine or container and its
/// host. Until a peer connects, only its customary addresses give it away, so this is just for
/// advice.
public enum GuestNetwork: Sendable {
    case container, wsl, virtualMachine

    /// The default NATs of QEMU and VirtualBox, Lima, macOS, Docker Desktop, libvirt and Podman.
    private static let subnets = [
        "10.0.2.", "192.168.5.", "192.168.64.", "192.168.65.", "192.168.122.", "192.168.127.",
        "10.88.", "10.89.",
    ]

    public static var current: GuestNetwork? {
        guard let address = localNetworkAddresses(port: 1).first, address.isPrivate else {
            return nil
        }
        let isCustomary = subnets.contains(where: address.description.hasPrefix)
        if ["/.dockerenv", "/run/.containerenv"].contains(where: { Files.stamp($0) != nil }) {
            return isCustomary || address.description.hasPrefix("172.") ? .container : nil
        }
        if Files.isDirectory("/run/WSL") {
            // Only mirrored networking has this interface.
            return Files.isDirectory("/sys/class/net/loopback0") ? nil : .wsl
        }
        // An ARM CPU does not say that it is virtual.
        let isVirtual =
            MachineDescription.isVirtual || Files.isDirectory("/sys/bus/virtio/devices/virtio0")
        return isCustomary && isVirtual ? .virtualMachine : nil
    }

    /// The guest network, if none of the addresses leads into it from outside.
    public static func confining(_ addresses: [PeerAddress]) -> GuestNetwork? {
        let own = localNetworkAddresses(port: 1)
        let areInside = addresses.allSatisfy { address in
            address.isPrivate && (!address.isIPv4 || own.contains(where: address.hasSameHost))
        }
        return areInside ? current : nil
    }

    public var sentence: String {
        let place =
            switch self {
            case .container: "a container"
            case .wsl: "WSL"
            case .virtualMachine: "a virtual machine"
            }
        return "The node seems to run in \(place), behind a NAT that other computers can't dial."
    }

    public var remedy: String {
        let option = "--advertise HOST:7777"
        let opening =
            switch self {
            case .container:
                "publish 7777/udp, and start the node with \(option) or BORED_ADVERTISE, where "
                    + "HOST is the host's address on the LAN"
            case .wsl:
                "turn on mirrored networking and allow UDP port 7777, as the setup script does"
            case .virtualMachine:
                "forward UDP port 7777 to it, and run \(Installation.command(setting: option)), "
                    + "where HOST is the host's address on the LAN"
            }
        return "Run bored invite on another computer, and bored join here. Or \(opening)."
    }
}
