import FleetAdministration
import JSON
import MeshSession
import Platform
import Policies
import Primitives
import Runtime
import Store
import Wire

/// Changes a fleet's policy: catches up with the fleet, signs and saves the change, hands it over,
/// and reports the result.
struct PolicyUpdate {
    static let options: [OptionSpecification] =
        [.init(.dryRun, .flag, "show what would change, and sign nothing")] + Admission.ways

    /// Whether the fleet has received its newest policy.
    enum Delivery {
        case confirmed(nodeCount: Int)
        /// No node has confirmed it, for the reason in this sentence.
        case failed(String)
    }

    let isDryRun: Bool
    /// The sequence number of the fleet's newest policy, or 0 if it has none.
    var sequence: UInt64 = 0
    /// Given the newest rules, returns the models that the changed policy will list.
    var models: ((Rollout) -> [Digest])?
    var isChanged = false
    var changes: [PolicyChange] = []

    static func run(
        _ settings: Settings, offering models: ((Rollout) -> [Digest])? = nil,
        change: (inout PolicyDraft, Roster) throws -> Void
    ) throws
        -> Int32
    {
        var update = PolicyUpdate(isDryRun: settings.flag(.dryRun), models: models)
        let delivery = try update.perform(settings, change: change)
        if settings.wantsJSON { Console.line(update.json(delivery).text) }
        update.show(delivery, isQuiet: settings.wantsJSON)
        return 0
    }

    mutating func perform(_ settings: Settings, change: (inout PolicyDraft, Roster) throws -> Void)
        throws -> Delivery
    {
        try FleetKeyDirectory(settings).use { directory in
            let roster = try directory.currentRoster(at: WallTime.now().seconds)
            let lock = try directory.lockRoster()
            let saved = DataDirectory.policies(of: roster.fleet, in: directory.path)
            let access = try FleetAccess(to: roster, from: directory, settings, looksAround: true)
            let delivery = try Self.exchange(saved, through: access, seeking: models) {
                history, findings in
                if let newest = history.newest, newest != saved.newest {
                    Console.note("(Continuing from the fleet's newer policy \(newest.sequence).)")
                }
                var revision = try PolicyRevision(of: history, in: roster)
                try change(&revision.draft, roster)
                changes = revision.draft.changes(from: revision.old, in: roster)
                isChanged = revision.isChanged
                try report(PolicyReview(revision, saved: saved.newest, findings), settings)
                let policy = isChanged && !isDryRun ? try revision.signed() : nil
                sequence = policy?.sequence ?? revision.oldSequence
                if let policy { try directory.keep([policy], of: roster.fleet) }
                return policy
            }
            _ = consume lock
            return delivery
        }
    }

    /// Prints a review, and throws if it forbids signing.
    private func report(_ review: PolicyReview, _ settings: Settings) throws {
        for note in review.notes { Console.note("(\(note))") }
        if let objection = review.objections.first, !isDryRun, !settings.flag(.force) {
            for change in changes { Console.note(change.text) }
            let override = models == nil ? "" : " To sign anyway, pass --force."
            throw CommandError("Nothing was signed. \(objection)\(override)")
        }
        for objection in review.objections { Console.note("(Warning: \(objection))") }
    }

    /// Exchanges policies with the fleet. If no node is found, `revise` gets the saved policy.
    private static func exchange(
        _ saved: PolicyHistory, through access: FleetAccess,
        seeking models: ((Rollout) -> [Digest])?,
        revise: (PolicyHistory, PolicyFindings) throws -> SignedPolicy?
    ) throws -> Delivery {
        // An invalid --wait is reported even if no node is found.
        _ = try access.settings.seconds(.wait)
        let peers: BootstrapPeers
        do { peers = try access.peers() } catch is CommandError {
            _ = try revise(saved, PolicyFindings())
            return .failed("No node of the fleet was found.")
        }
        var visit = try access.visit(through: peers)
        do {
            return .confirmed(nodeCount: try visit.exchangePolicy(seeking: models, revise: revise))
        } catch let error as FleetError {
            switch error {
            case .noResponse, .policyUnconfirmed: return .failed(error.sentence)
            default: throw error
            }
        }
    }

    func json(_ delivery: Delivery) -> JSONLine {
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
    private func show(_ delivery: Delivery, isQuiet: Bool) {
        if !isQuiet {
            for change in changes { Console.line(change.text) }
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
