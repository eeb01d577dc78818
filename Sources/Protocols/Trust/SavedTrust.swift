/// What the processes that share a data directory have learned about peers.
public struct SavedTrust: Sendable {
    public var reputation: Reputation
    /// The bans that an audit has lifted.
    public var acquittals: Reputation
    public var convictions: Convictions

    public init(reputation: Reputation, acquittals: Reputation, convictions: Convictions) {
        (self.reputation, self.acquittals, self.convictions) = (reputation, acquittals, convictions)
    }
}
