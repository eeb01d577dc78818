public import Primitives

extension Limits {
    /// The maximum number of circle members, nodes and clients, that a node remembers.
    public static let circleMemberCount = 256
    public static let nodeNameByteCount = 64
    /// The maximum number of models whose pinning or release a circle remembers.
    public static let circlePinCount = 32
    /// How long a node keeps a piece of an import whose manifest never arrives. The largest models
    /// take more than a day to download.
    public static let depositLifetime = Interval.hours(72)
}
