import Identity
import Primitives
import Runtime
import Store

/// Who can reach the local node. Only what the node has seen is stated as a fact.
extension Diagnosis {
    static func network(_ mesh: MeshCondition) -> Finding? {
        if let reach = mesh.reach, reach.isHidden { return behindNAT(reach) }
        return mesh.addresses.isEmpty ? nil : addresses(mesh)
    }

    private static func behindNAT(_ reach: Reach) -> Finding {
        if reach.isHiddenOnlyLocally {
            return Finding(
                .network, .good,
                "Behind a NAT within the local network: peers that can't dial it connect through "
                    + "another of your computers.")
        }
        let remedy = "Enable UPnP or NAT-PMP in the router, or forward the node's UDP port."
        if reach.anchors.allSatisfy(\.address.isPrivate) {
            return Finding(
                .network, .hint,
                "Behind NAT or a firewall, with no public node to act as a relay.", remedy)
        }
        if reach.ipv4 == .hard {
            return Finding(
                .network, .hint,
                "Behind a symmetric NAT: traffic with other nodes behind NAT is relayed.",
                remedy)
        }
        return Finding(
            .network, .good, "Behind NAT or a firewall: peers connect by hole punching.")
    }

    private static func addresses(_ mesh: MeshCondition) -> Finding {
        let addresses = mesh.addresses
        if addresses.allSatisfy(\.isLoopback) {
            return Finding(
                .network, .hint, "Only programs on this computer can reach the node.",
                "To accept other computers, connect to a network and --listen on an address "
                    + "outside 127.0.0.0/8."
            )
        }
        if let guest = mesh.guestNetwork {
            if mesh.isConfined { return Finding(.network, .hint, guest.sentence, guest.remedy) }
            // The host's other guests and its port proxy look like other computers.
            return Finding(
                .network, .hint,
                "Advertising its host's address, which it can't check from inside.",
                "If others can't join, check that the host still has that address.")
        }
        if addresses.allSatisfy(\.isPrivate) {
            return Finding(
                .network, .hint,
                mesh.wasDialedLocally
                    ? "Reachable from the local network."
                    : "Has only private addresses, and has not seen another computer dial it.",
                "For access from outside, forward the node's UDP port in the router and pass the "
                    + "public address to --advertise.")
        }
        return Finding(.network, .good, "Advertising a public address.")
    }
}
