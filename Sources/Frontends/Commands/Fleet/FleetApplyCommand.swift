import FleetAdministration
import JSON
import MeshSession
import Platform
import Policies
import Primitives
import Runtime
import Store
import Wire

/// `bored fleet apply`: signs a policy file and hands it to the fleet.
enum FleetApplyCommand: Command {
    static let specification = CommandSpecification(
        "fleet apply", "set the fleet's models, hours, limits and rates", operands: "FILE",
        operandCount: 1...1,
        options: [
            .init(
                .since, .value("DAY"),
                "apply the payment terms from this past day, as a correction",
                variable: "payment-since"),
            .init(
                .force, .flag,
                "sign despite a missing model or policy; with --since, also undo the changes "
                    + "of rates since that day",
                variable: "force-rates"),
        ] + PolicyUpdate.options,
        notes: [
            "FILE is JSON with the keys models, hours, limits, rollout and payment, or - for "
                + "standard input. It replaces the whole policy, but without payment the terms "
                + "stay as they are. An owner's own limits always win."
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        let path = settings.operands[0]
        var file = try PolicyFile(
            Array(try TextFile.read(path).utf8), named: path == "-" ? "Standard input" : path,
            at: WallTime.now().seconds)
        file.replacesPastChanges = settings.flag(.force)
        let since = try settings.string(.since).map { text in
            guard file.hasPayment else { throw UsageError("--since needs a file with payment.") }
            let today = CalendarDay(unixSeconds: WallTime.now().seconds)
            guard let day = CalendarDay(text.trimmingSpaces), day <= today else {
                throw UsageError("--since takes a date up to today, which is \(today) in UTC.")
            }
            return day
        }
        let models = { (_: Rollout) in file.models }
        return try PolicyUpdate.run(settings, offering: models) { draft, roster in
            var (forced, forcing) = (draft, file)
            forcing.replacesPastChanges = true
            try draft.apply(file, in: roster, at: WallTime.now().seconds, since: since)
            try forced.apply(forcing, in: roster, at: WallTime.now().seconds, since: since)
            if let since, forced != draft {
                Console.note(
                    "(Some days since \(since) keep their own rates or prices, which this file "
                        + "does not change from today's. To replace those too, pass --force.)")
            }
            guard !file.hasPayment, PaymentPlan(latestOf: draft.payment)?.gateways.isEmpty == false
            else { return }
            Console.note(
                "(The file has no payment, so its terms stay as they are. To stop paying, give it "
                    + "an empty list of gateways.)")
        }
    }
}

/// `bored fleet policy`: prints the fleet's policy as a file for `bored fleet apply`.
enum FleetPolicyCommand: Command {
    static let specification = CommandSpecification(
        "fleet policy", "print the fleet's policy, as a file for bored fleet apply",
        options: Admission.ways)

    static func run(_ settings: Settings) throws -> Int32 {
        var update = PolicyUpdate(isDryRun: true)
        let delivery = try update.perform(settings) { draft, _ in Console.line(draft.file.text) }
        if case .failed(let reason) = delivery {
            Console.note("(This is this computer's copy of the policy. \(reason))")
        }
        return 0
    }
}

/// `bored fleet rollback`: signs the previous rules of the fleet's policy as a new policy.
enum FleetRollbackCommand: Command {
    static let specification = CommandSpecification(
        "fleet rollback", "return all nodes to the previous models, hours and limits",
        options: [
            .init(
                .force, .flag, "sign despite a missing model or policy", variable: "force-rollback")
        ] + PolicyUpdate.options,
        notes: ["The payment terms stay as they are. A second rollback undoes the first."])

    static func run(_ settings: Settings) throws -> Int32 {
        let models = { (rollout: Rollout) in rollout.previous.models.map(\.digest) }
        return try PolicyUpdate.run(settings, offering: models) { draft, _ in try draft.rollBack() }
    }
}
