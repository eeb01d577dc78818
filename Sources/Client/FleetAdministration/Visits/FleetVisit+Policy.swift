import MeshNode
import MeshSession
import Platform
public import Policies
import Primitives
import Runtime
public import Wire

/// Exchanges policies with a fleet on behalf of the holder of its key.
extension FleetVisit {
    /// Downloads the fleet's policy if it is newer than the saved one, lets `revise` replace it,
    /// and hands the result to the fleet. If no node responds, `revise` gets the saved policy.
    ///
    /// - Parameter revise: Given the known policies, returns a newly signed one or nil.
    /// - Returns: The number of nodes that have confirmed the newest policy. Throws if none has.
    public mutating func exchangePolicy(revise: (PolicyHistory) throws -> SignedPolicy?) throws
        -> Int
    {
        let isOnline = try session.health(within: timeout) != nil
        try session.wait(atMost: timeout) { !$0.isCatchingUpWithPolicy }
        // Any earlier policies follow the newest one.
        if isOnline { try session.wait(for: .milliseconds(200)) }
        guard !session.isInterrupted else { throw FleetError.interrupted }
        if let policy = try revise(session.loop.node.policyHistory) {
            session.loop.with { node, now, outbox in node.publish(policy, at: now, into: &outbox) }
        }
        guard isOnline else { throw FleetError.noResponse(peers) }
        try session.wait(atMost: timeout) { $0.policyPeerCount > 0 }
        // Further nodes need only a moment, and take over if the first one stops.
        try session.wait(atMost: .milliseconds(500)) { $0.policyPeerCount == $0.peerCount }
        let count = session.loop.node.policyPeerCount
        try session.leave()
        guard count > 0 else { throw FleetError.policyUnconfirmed }
        return count
    }
}
