/// Which nodes have computed a result, so that it can be recalled if one of them is convicted.
public struct Authorship: Hashable, Sendable {
    /// The nodes whose work was confirmed by a second one, or that the user trusts.
    public var checked: [NodeID] = []
    public var unchecked: [NodeID] = []
    /// The Unix time at which the result's first part arrived.
    public var seconds = UInt64.max

    /// The authorship of a result that this process has computed.
    public init() {}

    public init(_ nodes: [NodeID], isChecked: Bool, at seconds: UInt64) {
        (checked, unchecked, self.seconds) = isChecked ? (nodes, [], seconds) : ([], nodes, seconds)
    }

    public var isEmpty: Bool { checked.isEmpty && unchecked.isEmpty }

    /// Adds the authorship of another part of the result.
    public mutating func add(_ other: Authorship) {
        checked += other.checked.filter { !checked.contains($0) }
        unchecked += other.unchecked.filter { !unchecked.contains($0) }
        seconds = min(seconds, other.seconds)
    }
}
