package import Pipelines
package import Primitives
package import Trust

/// A consequence of a `Verifier` decision. `Node` applies events in the order returned.
package enum VerifierEvent: Sendable {
    /// Pass an update on to the driver, which sees a checked request as a single request.
    case report(RequestID, RequestUpdate)
    case keepReputation(Reputation)
    case keepEvidence(Evidence)
    /// Send the steps that `Verifier.unsentSteps` returns for this request.
    case sendSteps(RequestID)
    /// Open the tie-breaking replica that `Verifier.addReplica` returns.
    case openReplica(check: RequestID)
    /// Open the rerun that `Verifier.beginRerun` returns.
    case openRerun(replica: RequestID)
    /// This replica now leads its check, so it takes over the original request's timeout.
    case promote(RequestID, patience: Interval)
    /// End an outvoted replica, and ask its stages for attestations.
    case requestAttestations(RequestID)
    case cancel(RequestID)
}
