import MeshNode
import MeshSession
import Platform
import Primitives
import Runtime
import Store
import Wire

/// Exchanges policies with a fleet on behalf of the holder of its key.
extension FleetVisit {
    /// Whether a fleet has received its policy from the holder of its key.
    enum Delivery {
        /// This many nodes have confirmed that they have the fleet's newest policy.
        case confirmed(nodeCount: Int)
        /// No node has confirmed the fleet's newest policy, for the reason in this sentence.
        case failed(String)
    }

    /// Downloads the fleet's policy if it is newer than the saved one, lets `revise` replace it,
    /// and hands the result to the fleet. If no node responds, `revise` gets the saved policy.
    ///
    /// - Parameter revise: Given the newest known policy, returns a newly signed one or nil.
    func exchangePolicy(
        saved: SignedPolicy?, revise: (SignedPolicy?) throws -> SignedPolicy?
    ) throws -> Delivery {
        let timeout = try settings.seconds("wait")
        let contacts: BootstrapPeers
        do { contacts = try settings.bootstrapPeers(directory) } catch is CommandError {
            _ = try revise(saved)
            return .failed("No node of the fleet was found.")
        }
        var session = try settings.joinMesh(through: contacts.addresses, isObserver: true)
        let isOnline = try session.health(within: timeout) != nil
        try session.wait(atMost: timeout) { !$0.isCatchingUpWithPolicy }
        guard !session.isInterrupted else { throw CommandError("Interrupted.", exitCode: 130) }
        if let policy = try revise(session.loop.node.policy) {
            session.loop.with { node, now, outbox in node.publish(policy, at: now, into: &outbox) }
        }
        guard isOnline else { return .failed("\(CommandError(noResponseFrom: contacts))") }
        try session.wait(atMost: timeout) { $0.policyPeerCount > 0 }
        // Further nodes need only a moment, and take over if the first one stops.
        try session.wait(atMost: .milliseconds(500)) { $0.policyPeerCount == $0.peerCount }
        let count = session.loop.node.policyPeerCount
        try session.leave()
        return count > 0
            ? .confirmed(nodeCount: count)
            : .failed("No node confirmed it. Nodes of earlier versions need an update first.")
    }
}
