public import Policies
public import Primitives
public import Store
public import Wire

/// The contents of a fleet's policy, before it is signed or after it is decoded.
public struct PolicyDraft: Equatable {
    public private(set) var rollout = Rollout()
    public private(set) var payment: PaymentTerms?

    init(rollout: Rollout, payment: PaymentTerms?) {
        (self.rollout, self.payment) = (rollout, payment)
    }

    /// Decodes a fleet's newest policy. Without one, the contents are empty.
    init(_ history: PolicyHistory) throws(FleetError) {
        guard let policy = history.newest else { return }
        guard let rollout = try? Rollout(decoding: policy.rules) else {
            throw .policyTooNew(sequence: policy.sequence)
        }
        (self.rollout, payment) = (rollout, history.terms)
    }

    /// Replaces the policy with what a policy file says, at a time in Unix seconds. A file without
    /// payment terms leaves them as they are.
    ///
    /// - Parameter since: A past day from which the file's payment terms apply.
    public mutating func apply(
        _ file: PolicyFile, in roster: Roster, at now: UInt64, since: CalendarDay? = nil
    ) throws {
        rollout = rollout.advanced(to: file.rules, percent: file.percent)
        payment = try file.terms(after: payment, in: roster, at: now, since: since)
    }

    /// Turns rendezvous on or off. If it is on already, the secret stays.
    public mutating func setRendezvous(isOn: Bool, newSecret: Bytes32) {
        rollout.rendezvousSecret = isOn ? rollout.rendezvousSecret ?? newSecret : nil
    }

    /// Returns to the previous rules, and keeps the payment terms.
    public mutating func rollBack() throws(FleetError) {
        guard rollout.previous != rollout.current else { throw .noPreviousRules }
        rollout = rollout.rolledBack
    }
}
