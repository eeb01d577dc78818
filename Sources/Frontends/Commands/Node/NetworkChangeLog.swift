import Identity
import MeshNode
import Primitives
import Runtime

/// Logs changes in the node's addresses and reachability, and warns if another node uses its key.
struct NetworkChangeLog {
    private var addresses: [PeerAddress]
    private var reach: String?
    private var isKeyUsedElsewhere = false

    init(_ node: borrowing Node) { addresses = node.record.addresses }

    /// Logs changes in a node's addresses and reachability, and another node's use of its key.
    /// Returns true if the addresses changed.
    mutating func write(_ node: borrowing Node, to log: NodeLog) -> Bool {
        if node.findings.isKeyUsedElsewhere, !isKeyUsedElsewhere {
            isKeyUsedElsewhere = true
            let place = node.findings.otherUser.map { " at \($0)" } ?? ""
            log.write(
                "key",
                "another node\(place) has the same key, so peers treat the two as one. If this "
                    + "data directory was copied, give one of them its own with --data DIR")
        }
        let sentence = node.record.reach?.sentence
        if let sentence, sentence != reach { log.write("reach", sentence) }
        reach = sentence
        guard node.record.addresses != addresses else { return false }
        addresses = node.record.addresses
        let places = addresses.map(\.description).joined(separator: ", ")
        log.write("address", places.isEmpty ? "none: no network" : "now at \(places)")
        return true
    }
}
