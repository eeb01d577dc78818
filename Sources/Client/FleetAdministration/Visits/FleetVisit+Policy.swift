import Circle
import Identity
import MeshNode
import MeshSession
import Platform
public import Policies
public import Primitives
import Runtime
public import Wire

/// Exchanges policies with a fleet on behalf of the holder of its key.
extension FleetVisit {
    /// Downloads the fleet's policy if it is newer than the saved one, lets `revise` replace it,
    /// and hands the result to the fleet. If no node responds, `revise` gets the saved policy.
    ///
    /// - Parameters:
    ///   - models: Given the newest policy's rules, returns the models that the next will list.
    ///   - revise: Returns a newly signed policy or nil.
    /// - Returns: The number of nodes that have confirmed the newest policy. Throws if none has.
    public mutating func exchangePolicy(
        seeking models: ((Rollout) -> [Digest])? = nil,
        revise: (PolicyHistory, PolicyFindings) throws -> SignedPolicy?
    ) throws
        -> Int
    {
        let isOnline = try session.health(within: timeout) != nil
        let findings = isOnline ? try inspect(seeking: models) : PolicyFindings()
        guard !session.isInterrupted else { throw FleetError.interrupted }
        let policy = try revise(session.loop.node.policyHistory, findings)
        guard isOnline else { throw FleetError.noResponse(peers) }
        return try handOver(policy)
    }

    /// Downloads the fleet's policy if it is newer than the saved one.
    public mutating func fetchPolicy() throws {
        try session.wait(atMost: timeout) { !$0.isCatchingUpWithPolicy }
        // Any earlier policies follow the newest one.
        try session.wait(for: .milliseconds(200))
    }

    /// The part of the fetched policy that these administrators have signed, if any.
    public func policy(orphanedBy revoked: Set<NodeID>) -> OrphanedPolicy? {
        OrphanedPolicy(
            in: session.loop.node.policyHistory, refused: session.loop.node.refusedPolicy,
            revoked: revoked)
    }

    /// Hands a new policy or the saved one to the fleet, and leaves. Returns the number of nodes
    /// that have confirmed it, and throws if none has.
    public mutating func handOver(_ policy: SignedPolicy?) throws -> Int {
        if let policy {
            session.loop.with { node, now, outbox in node.publish(policy, at: now, into: &outbox) }
        }
        try session.wait(atMost: timeout) { $0.policyPeerCount > 0 }
        // Further nodes need only a moment, and take over if the first one stops.
        try session.wait(atMost: .milliseconds(500)) { $0.policyPeerCount == $0.peerCount }
        let count = session.loop.node.policyPeerCount
        try session.leave()
        guard count > 0 else { throw FleetError.policyUnconfirmed }
        return count
    }

    private mutating func inspect(seeking models: ((Rollout) -> [Digest])?) throws -> PolicyFindings
    {
        try fetchPolicy()
        var findings = PolicyFindings()
        if let rollout = try? Rollout(decoding: session.loop.node.policy?.rules ?? []),
            let wanted = models?(rollout), !(wanted.isEmpty && rollout.current.models.isEmpty)
        {
            let fleet = try session.takeStock()
            findings.models = FleetReport(fleet).models
            if wanted != rollout.current.models.map(\.digest) {
                findings.missing = try unknownModels(among: wanted, in: fleet)
            }
        }
        // A node that has connected meanwhile may know better.
        if session.loop.node.isBehindOnPolicy { try fetchPolicy() }
        (findings.isOnline, findings.isBehind) = (true, session.loop.node.isBehindOnPolicy)
        findings.orphaned = policy(orphanedBy: session.loop.node.revocations.members)
        return findings
    }

    private mutating func unknownModels(among models: [Digest], in fleet: FleetSnapshot) throws
        -> [Digest]
    {
        var missing = models.filter { !session.loop.node.policyModels.contains($0) }
        let stored = fleet.members.filter { $0.state != nil }.flatMap(\.inventory.copies).filter {
            $0.storedByteCount > 0
        }
        missing.removeAll { model in (stored + fleet.held).contains { $0.model == model } }
        // A large fleet's stores are not all listed.
        for model in missing { session.loop.with { $0.askForManifest(model, at: $1, into: &$2) } }
        try session.wait(atMost: .seconds(1)) { node in
            missing.allSatisfy { node.manifest($0) != nil }
        }
        return missing.filter { session.loop.node.manifest($0) == nil }
    }
}
