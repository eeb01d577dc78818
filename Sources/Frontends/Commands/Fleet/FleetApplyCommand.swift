import Identity
import JSON
import Platform
import Policies
import Primitives
import Store
import Wire

/// `bored fleet apply`: signs a policy file and hands it to the fleet.
enum FleetApplyCommand: Command {
    static let specification = CommandSpecification(
        "fleet apply", "set the fleet's models, hours, limits and rates", operands: "FILE",
        operandCount: 1...1, options: PolicyRevision.options,
        notes: [
            "FILE is JSON with the keys models, hours, limits, rollout and payment, or - for "
                + "standard input. It replaces the whole policy. An owner's own limits always win.",
            "example: bored fleet apply policy.json --dry-run",
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        let file = try PolicyFile(path: settings.operands[0])
        return try PolicyRevision.run(settings) { draft, roster in
            draft.rollout = draft.rollout.advanced(to: file.rules, percent: file.percent)
            draft.payment = try file.terms(
                after: draft.payment, in: roster, at: WallTime.now().seconds)
        }
    }
}

/// `bored fleet rollback`: signs the previous rules of the fleet's policy as a new policy.
enum FleetRollbackCommand: Command {
    static let specification = CommandSpecification(
        "fleet rollback", "return all nodes to the previous models, hours and limits",
        options: PolicyRevision.options,
        notes: ["The payment terms stay as they are. A second rollback undoes the first."])

    static func run(_ settings: Settings) throws -> Int32 {
        try PolicyRevision.run(settings) { draft, _ in
            guard draft.rollout.previous != draft.rollout.current else {
                throw CommandError(
                    "The fleet has no previous rules to return to. Set its policy with bored "
                        + "fleet apply.")
            }
            draft.rollout = draft.rollout.rolledBack
        }
    }
}

/// Changes a fleet's policy: catches up with the fleet, signs and saves the change, hands it over,
/// and reports the result.
private struct PolicyRevision {
    static let options: [OptionSpecification] =
        [.init("dry-run", .flag, "show what would change, and sign nothing")] + Admission.ways

    let isDryRun: Bool
    /// The sequence number of the fleet's newest policy, or 0 if it has none.
    var sequence: UInt64 = 0
    var isChanged = false
    var changes: [PolicyChange] = []

    static func run(_ settings: Settings, change: (inout PolicyDraft, Roster) throws -> Void) throws
        -> Int32
    {
        var revision = PolicyRevision(isDryRun: settings.flag("dry-run"))
        let delivery = try FleetKeyDirectory(settings).use { directory in
            let roster = try directory.currentRoster()
            let lock = try directory.lockRoster()
            let saved = DataDirectory.policy(of: roster.fleet, in: directory.path)
            let visit = try FleetVisit(to: roster, from: directory, settings, looksAround: true)
            let delivery = try visit.exchangePolicy(saved: saved) { newest in
                if let newest, newest != saved {
                    Console.note("(Continuing from the fleet's newer policy \(newest.sequence).)")
                }
                let policy = try revision.sign(after: newest, roster, change)
                if let policy { try directory.keep(policy) }
                return policy
            }
            _ = consume lock
            return delivery
        }
        if settings.wantsJSON { Console.line(revision.json(delivery).text) }
        revision.show(delivery, isQuiet: settings.wantsJSON)
        return 0
    }

    private mutating func sign(
        after newest: SignedPolicy?, _ roster: Roster,
        _ change: (inout PolicyDraft, Roster) throws -> Void
    ) throws -> SignedPolicy? {
        let old = try PolicyDraft(newest)
        var draft = old
        try change(&draft, roster)
        // Another administrator's policy is re-signed, in case that administrator is revoked.
        let isForeign = newest?.signature.delegation.map { $0 != roster.delegation } ?? false
        (sequence, isChanged) = (newest?.sequence ?? 0, draft != old || isForeign)
        changes = draft.changes(from: old, in: roster)
        guard isChanged, !isDryRun else { return nil }
        sequence += 1
        return SignedPolicy(
            sequence: sequence, payment: draft.payment, rules: draft.rollout.encoded,
            fleet: roster.signer)
    }

    private func json(_ delivery: FleetVisit.Delivery) -> JSONLine {
        var line = JSONLine()
        line.add("policy", raw: "\(sequence)")
        line.add("signed", isChanged && !isDryRun)
        if case .confirmed(let count) = delivery {
            line.add("nodes", count)
        } else {
            line.add("nodes", 0)
        }
        line.add(
            "changes",
            changes.map { change -> JSONLine in
                var object = JSONLine()
                object.add("setting", change.setting)
                object.add("from", change.old)
                object.add("to", change.new)
                return object
            })
        return line
    }

    /// Prints what changed in a fleet's policy and who has it.
    ///
    /// - Parameter isQuiet: Whether to print only warnings, because the result was given as JSON.
    private func show(_ delivery: FleetVisit.Delivery, isQuiet: Bool) {
        if !isQuiet {
            for change in changes {
                Console.line("\(change.setting): \(change.old) -> \(change.new)")
            }
            let outcome = isDryRun ? "Dry run: nothing was signed." : "Signed policy \(sequence)."
            Console.line(isChanged ? outcome : "Nothing changes.")
        }
        switch delivery {
        case .confirmed(let count):
            guard !isQuiet, !isDryRun, sequence > 0 else { return }
            Console.line(
                "\(counted(count, "node")) confirmed policy \(sequence) and will pass it on.")
        case .failed(let reason) where isDryRun || sequence == 0:
            Console.note("(Compared with this computer's copy of the policy. \(reason))")
        case .failed(let reason):
            Console.note(
                "(Policy \(sequence) is saved here, but was not handed to the fleet. \(reason) To "
                    + "hand it over, run bored fleet status when a node is reachable.)")
        }
    }
}
