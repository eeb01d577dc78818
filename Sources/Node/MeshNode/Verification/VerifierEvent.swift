package import Pipelines
package import Primitives
package import Trust

/// An action that follows from verifying a request on several chains, such as opening another
/// replica or saving evidence. `Node` applies these events in the order in which `Verifier` returns
/// them.
package enum VerifierEvent: Sendable {
    /// Report a request's progress to the driver, which sees all replicas of a verified request as
    /// a single request.
    case report(RequestID, RequestUpdate)
    case keepReputation(Reputation)
    /// A wrong result was traced to a node, which may have signed it.
    case convict(NodeID, Evidence?)
    /// Send the queued steps of a verified request on each chain that computes it.
    case sendSteps(RequestID)
    /// Open one more replica of a verified request, to break a tie between chains that disagree.
    case openReplica(check: RequestID)
    /// Open a request that recomputes the next stage of an outvoted chain on other nodes.
    case openRerun(replica: RequestID)
    /// A replica has become the main chain of a verified request, so it takes over the original
    /// request's timeout for finding stages.
    case promote(RequestID, patience: Interval)
    /// End a replica whose result was outvoted, and ask its stages for signed statements of their
    /// inputs and outputs.
    case requestAttestations(RequestID)
    case cancel(RequestID)
}
