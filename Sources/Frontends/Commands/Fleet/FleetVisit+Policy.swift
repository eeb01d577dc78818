import MeshNode
import Platform
import Primitives
import Runtime
import Service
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
        let patience = try settings.seconds("wait")
        let contacts: BootstrapPeers
        do { contacts = try ClientNode.contacts(settings, directory) } catch is CommandError {
            _ = try revise(saved)
            return .failed("No node of the fleet was found.")
        }
        var loop = try ClientNode.start(
            settings, store: nil, contacts: contacts.addresses, isObserver: true)
        let isOnline = try HealthCommand.look(&loop, patience: patience) != nil
        try Self.wait(on: &loop, atMost: patience) { !$0.isCatchingUpWithPolicy }
        guard !loop.isSignalled else { throw CommandError("Interrupted.", exitCode: 130) }
        if let policy = try revise(loop.node.policy) {
            loop.with { node, now, outbox in node.publish(policy, at: now, into: &outbox) }
        }
        guard isOnline else { return .failed("\(ClientNode.nobodyAnswers(at: contacts))") }
        try Self.wait(on: &loop, atMost: patience) { $0.policyPeerCount > 0 }
        // Further nodes need only a moment, and take over if the first one stops.
        try Self.wait(on: &loop, atMost: .milliseconds(500)) { $0.policyPeerCount == $0.peerCount }
        let count = loop.node.policyPeerCount
        try loop.leave()
        return count > 0
            ? .confirmed(nodeCount: count)
            : .failed("No node confirmed it. Nodes of earlier versions need an update first.")
    }

    /// Runs a client's event loop until a condition holds, time runs out or a signal arrives.
    static func wait(
        on loop: inout NodeLoop, atMost limit: Interval, until isMet: (borrowing Node) -> Bool
    ) throws {
        let end = SystemClock.now() + limit
        while !isMet(loop.node), SystemClock.now() < end, !loop.isSignalled {
            _ = try loop.turn(until: end)
        }
    }
}
