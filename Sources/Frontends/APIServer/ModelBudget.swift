public import JSON
import Placement

/// The memory for which the web UI suggests models: what the nodes of the user's circle offer
/// together, or what a node here would if that is more and none runs.
public struct ModelBudget: Hashable, Sendable {
    public private(set) var mebibyteCount: Int
    /// The number of computers that the memory for suggested models is spread over.
    public private(set) var computerCount = 1
    /// Whether the memory for suggested models is this computer's alone.
    public private(set) var isLocal = true

    /// Adds up the memory of the circle: this computer's node, and the nodes that have a name.
    ///
    /// - Parameter nodes: the `nodes` of `bored health --json`.
    public init(nodes: [JSONValue], localNode: String?, machineByteCount: UInt64) {
        mebibyteCount = Int(clamping: MemoryBudget.ceiling(of: machineByteCount) >> 20)
        func isOwn(_ node: JSONValue) -> Bool {
            localNode != nil && node["id"]?.string == localNode
        }
        let circle = nodes.filter { node in
            (node["name"]?.string != nil || isOwn(node)) && node["presence"]?.string != "leaving"
                && node["memoryMebibytes"]?.integer ?? 0 > 0
        }
        // The cap keeps absurd claims from overflowing the sum.
        let offered = circle.reduce(0) { $0 + min($1["memoryMebibytes"]?.integer ?? 0, 1 << 30) }
        guard offered > mebibyteCount || circle.contains(where: isOwn) else { return }
        (mebibyteCount, computerCount, isLocal) = (offered, circle.count, circle.allSatisfy(isOwn))
    }

    var json: JSONLine {
        var line = JSONLine()
        line.add("memoryMebibytes", mebibyteCount)
        line.add("computerCount", computerCount)
        line.add("isLocal", isLocal)
        return line
    }
}
