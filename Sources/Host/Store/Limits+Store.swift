public import Primitives

/// Limits on the lists in a data directory, and on how long its files are trusted.
extension Limits {
    /// The maximum number of nodes that a client remembers having named to its user. The oldest is
    /// forgotten first, and named again at its next prompt.
    public static let announcedNodeCount = 1_024
    /// The maximum number of nodes that a fleet's roster remembers for one invite code. The oldest
    /// are dropped.
    static let nodesPerMember = 64
    /// How long an import waits for another change to the store.
    static let storeLockWait = Interval.seconds(10)
    /// How often a node hashes the pieces of its loaded models, and all others.
    static let loadedScrubInterval = Interval.hours(24)
    static let scrubInterval = Interval.hours(7 * 24)
    /// A piece that has not been hashed for this long is hashed when it is loaded.
    static let pieceTrustTime = Interval.hours(30 * 24)
    /// How long a volunteer keeps the layers of a model that has left the catalog.
    static let retiredModelTime = Interval.hours(7 * 24)
    /// The number of such models that it keeps. The one that left first is deleted.
    static let retiredModelCount = 2 * modelsPerNode
    /// The number of days for which a volunteer's disk use and downloads are remembered.
    static let curatedUsageDayCount = 400
    /// The number of damaged pieces that a store remembers.
    static let damageLogCount = 1_024
}
