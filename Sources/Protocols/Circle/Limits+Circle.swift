public import Primitives

extension Limits {
    /// The maximum number of circle members, nodes and clients, that a node remembers.
    public static let circleMemberCount = 256
    public static let nodeNameByteCount = 64
    /// The maximum number of models whose pinning or release a circle remembers.
    public static let circlePinCount = 32
    /// The most nodes whose inventories are kept and listed. In a larger circle, nodes don't send
    /// each other theirs.
    public static let inventoryNodeCount = 32
    /// The most models in a node's inventory. The oldest are left out.
    public static let inventoryModelCount = 256
    /// The largest size or time in an inventory, so that sums can't overflow.
    public static let inventoryAmount: UInt64 = 1 << 48 - 1
    /// How long a node that has left stays in its circle's lists.
    public static let inventoryLifetimeSeconds: UInt64 = 90 * 86_400
    /// How long a node keeps a piece of an import whose manifest never arrives. The largest models
    /// take more than a day to download.
    public static let depositLifetime = Interval.hours(72)
}
