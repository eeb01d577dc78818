import APIServer
import Gateway
import Generating
import Primitives
import Tables
import TaskRunning

/// What is left to do in a batch, given the results of earlier runs.
struct BatchRest {
    private(set) var models: [BatchModelName: BatchModel] = [:]
    /// The stored results that a fresh run would give too.
    private(set) var kept: Set<BatchDigest> = []
    private let plan: BatchPlan
    private let output: BatchOutput

    /// Throws if a model is missing, or if most of the stored results are not this batch's.
    ///
    /// - Parameter resolve: Finds a model, or throws a `GatewayError`. It need not wait for one
    ///   whose requests all have results.
    init(
        _ plan: BatchPlan, _ output: BatchOutput, _ settings: AnswerSettings,
        resolve: (BatchModelName, _ isNeeded: Bool) throws -> BatchModel
    ) throws {
        (self.plan, self.output) = (plan, output)
        let (needed, chosen) = (neededModels, BatchModelName(chosenIn: settings))
        if let chosen, !plan.models.isEmpty, !plan.models.contains(where: { $0.name == chosen }) {
            do { _ = try resolve(chosen, true) } catch let error as GatewayError {
                throw CommandError(error.message)
            }
            Console.note("(--model is ignored: \(chosen.text) can serve none of these requests)")
        }
        for (name, request) in plan.models {
            do { models[name] = try resolve(name, needed.contains(name)) } catch let error
                as GatewayError
            {
                guard needed.contains(name) else {
                    Console.note(
                        "(\(name.text) is not available, so its results are kept unchecked)")
                    continue
                }
                throw CommandError(
                    name == chosen || error.kind != .notFound
                        ? error.message
                        : "\(request.capitalized): \(error.message) Use --model NAME to replace it."
                )
            }
        }
        try compare(settings)
    }

    /// Takes back stored results, because a node that computed them has been convicted.
    mutating func recall(_ recalled: Set<BatchDigest>) {
        guard case let count = kept.intersection(recalled).count, count > 0 else { return }
        kept.subtract(recalled)
        Console.note("(\(AuthorshipLog.notice(count: count)))")
    }

    var isDone: [Bool] { plan.items.map { kept.contains($0.digest) } }

    var summary: String {
        var text = counted(plan.items.count, "request")
        if !models.isEmpty {
            text += " for " + Set(models.values.map(\.name)).sorted().joined(separator: ", ")
        }
        if !kept.isEmpty { text += "; \(kept.count) done before" }
        guard case let count = output.stored.count - kept.count, count > 0 else { return text }
        return text + "; \(counted(count, "outdated result")) to move to \(output.outdatedPath)"
    }

    /// The models with a request that has no result under their name. The others may be gone.
    private var neededModels: Set<BatchModelName> {
        var needed: Set<BatchModelName> = []
        for case (let digest, _, let index?) in plan.items {
            let (name, origin) = (plan.targets[index].model, output.stored[digest])
            if origin == nil || !name.text.isEmpty && origin?.model != name.text {
                needed.insert(name)
            }
        }
        return needed
    }

    private mutating func compare(_ settings: AnswerSettings) throws {
        let current = plan.targets.map { target in
            models[target.model].map { ($0, target.fingerprint(with: $0, settings)) }
        }
        var cause = "are for requests that are gone or have changed"
        for (digest, _, index) in plan.items {
            guard let origin = output.stored[digest] else { continue }
            if let index, let (model, fingerprint) = current[index] {
                let hasName = origin.model ?? model.name == model.name
                let isModel = origin.modelDigest.map(model.digest.hasPrefix) ?? hasName
                guard origin.fingerprint.map({ $0 == fingerprint }) ?? isModel else {
                    cause =
                        hasName
                        ? "are from another version of the model \(model.name), or other settings"
                        : "are from the model \(quoted(origin.model ?? "")), not \(model.name)"
                    continue
                }
            }
            kept.insert(digest)
        }
        // That many are more likely a slip than a repair.
        guard case let count = output.stored.count - kept.count, count > kept.count else { return }
        throw CommandError(
            "\(count) of the \(counted(output.stored.count, "result")) in \(output.path) \(cause). "
                + "Use a different --output, or delete that file.")
    }
}
