public import MeshNode
import Pipelines
import Presence
import Primitives
import Store
import Transformers
import Wire

/// User-facing messages that explain why a generation request failed on the mesh.
public enum FailureText {
    /// The advice in the error message of a request that timed out while waiting for nodes.
    public enum Advice: String {
        /// Advises a command-line user whose request timed out to raise `--wait`.
        case option = "wait longer with --wait SECONDS"
        /// Advises an API client whose request timed out to retry, as it can't change the server's
        /// timeout.
        case later = "try again later"
    }

    public static func sentence(
        for end: RequestEnd, model: String, advice: Advice = .option,
        names: NodeNames = NodeNames()
    ) -> String {
        switch end {
        case .modelTooLarge(let shortage) where names.areVolunteers:
            return "\(tooLarge(shortage, model: model)). The swarm needs more volunteers, or its "
                + "curator has to choose a smaller model."
        case .layersMissing where names.areVolunteers:
            return "No volunteer in reach holds some layers of \(model). They may be off, or lack "
                + "the memory or disk space for it: see bored health, or \(advice.rawValue)."
        case .holdersNotIdle, .memoryInUse:
            guard names.areVolunteers else { break }
            return "Too few of the swarm's volunteers for \(model) are idle and in reach: "
                + "\(advice.rawValue)."
        default: break
        }
        if case .modelTooLarge(let shortage) = end, let absences = absences(behind: end, names),
            names.absences.contains(where: { $0.presence == .leaving })
        {
            return "\(absences), and \(tooLarge(shortage, model: model)). See bored status."
        }
        let cause = cause(of: end, model: model, advice: advice, names: names)
        return absences(behind: end, names).map { "\(cause) (\($0).)" } ?? cause
    }

    /// Names the computers of the user's circle whose absence may explain why layers have no
    /// holder, as in `laptop has left, desk is paused`.
    fileprivate static func absences(behind end: RequestEnd, _ names: NodeNames) -> String? {
        switch end {
        case .layersMissing, .modelTooLarge, .holdersNotIdle, .memoryInUse, .noMemoryHere:
            let clauses = names.absences.prefix(3).map { absence in
                absence.presence == .leaving
                    ? "\(absence.name) has left" : "\(absence.name) is \(absence.presence.clause)"
            }
            return clauses.isEmpty ? nil : clauses.joined(separator: ", ")
        default: return nil
        }
    }

    private static func cause(
        of end: RequestEnd, model: String, advice: Advice, names: NodeNames
    ) -> String {
        let waiting = advice.rawValue
        switch end {
        case .layersMissing(let missing):
            let layers = layerList(missing)
            let remedy =
                names.isEmpty
                ? "Start one with \(Installation.command(setting: "--model " + model))"
                : "See bored status"
            return "No reachable node holds layers \(layers) of \(model). \(remedy), or \(waiting)."
        case .noPeerResponds:
            return "No peer responds at all. Check this computer's network connection."
        case .modelTooLarge(let shortage): return sentence(for: shortage, model: model)
        case .memoryInUse:
            return "\(model) doesn't fit beside the other models on its nodes, which give way only "
                + "when no request is using them. A pinned model stays until bored stop MODEL. "
                + "Offer more with \(memoryCommand), or \(waiting)."
        case .noMemoryHere(let missing):
            return "\(model) needs \(size(missing)) more memory than this computer has free for "
                + "models. Close other programs, add a computer, or use --alone, which reads the "
                + "rest from disk for every token."
        case .layersLoading(_, let count):
            return "\(count == 1 ? "One node is" : "\(count) nodes are") still loading layers of "
                + "\(model): \(waiting)."
        case .loadingHere: return "This computer is still loading \(model): \(waiting)."
        case .holdersNotIdle(_, 1, .paused):
            return "The node that has \(model) is paused. Run bored resume if it is yours, or "
                + "\(waiting)."
        case .holdersNotIdle(_, let count, let presence):
            return "\(nodes(count)) \(model) but \(count == 1 ? "is" : "are") not idle "
                + "(\(presence.word)): \(waiting), or run without --peer on a computer that "
                + "has the model (bored pull). Your own requests always run there."
        case .unknownModel: return "No manifest has been found for \(model) yet. Try again."
        case .tooMany: return "This node has reached its request limit. Try again."
        case .holdersNotAllowed(let missing):
            let layers = layerList(missing)
            return "Layers \(layers) of \(model) are held only by nodes that are excluded by "
                + "--region or --private, or that returned wrong results. Start another node, "
                + "or \(waiting)."
        case .holdersIncompatible(let missing, let format):
            let layers = layerList(missing)
            let holders = "The nodes that hold layers \(layers) of \(model)"
            return format == .full
                ? "\(holders) use a different arithmetic scheme. Run the same version everywhere."
                : "\(holders) do not support \(format.newestPart.name). Upgrade them, or use "
                    + "\(format.newestPart.remedy)."
        case .unconfirmed:
            return
                "Can't verify the output of \(model): there is no second chain of nodes in other "
                + "networks. Start more nodes, use --check spot, or run without --peer on a "
                + "computer that has the model."
        case .disputed:
            return
                "Two chains gave different results for \(model), and no third chain could break "
                + "the tie. Try again, or run without --peer on a computer that has the model."
        case .promptExceedsMemory(let limit):
            return
                "The KV caches of \(model) have room for only \(limit) tokens. Shorten the prompt."
        case .namesake(let pinned, let served):
            return
                "\(model) is pinned to \(pinned) on this computer, but the reachable nodes serve "
                + "a different model with that name, \(served). To use theirs, request it by "
                + "digest or run bored model remove \(pinned.short)."
        case .failed(.stageLost(let loss)): return sentence(for: loss, advice, names)
        case .failed(.abandoned):
            return "The request was abandoned: its stages had no work for too long."
        }
    }

    private static func sentence(for shortage: ModelShortage, model: String) -> String {
        let nodes = shortage.nodeCount == 1 ? "that node offers" : "those nodes offer"
        return "\(tooLarge(shortage, model: model)): its layers need "
            + "\(size(shortage.neededByteCount)), and \(nodes) "
            + "\(size(shortage.lentByteCount, .down)) (a node holds only whole layers). Close "
            + "other programs, add a computer, or offer more with \(memoryCommand)."
    }

    private static var memoryCommand: String { Installation.command(setting: "--memory SIZE") }

    /// Says how much memory a model's nodes lack, as in `qwen is too large by 1.5 GiB for the 2
    /// nodes that serve it`.
    fileprivate static func tooLarge(_ shortage: ModelShortage, model: String) -> String {
        let nodes =
            shortage.nodeCount == 1
            ? "node that serves" : "\(shortage.nodeCount) nodes that serve"
        return "\(model) is too large by \(size(shortage.missingByteCount)) for the \(nodes) it"
    }

    /// Formats a size as `1.5 GiB`, or in MiB below 1 GiB. It rounds up by default, so that adding
    /// the reported shortfall is always enough.
    static func size(
        _ byteCount: UInt64, _ rule: FloatingPointRoundingRule = .up
    ) -> String {
        let isSmall = byteCount < 1 << 30
        let tenths = (Double(byteCount) * 10 / Double(isSmall ? 1 << 20 : 1 << 30)).rounded(rule)
        return "\(decimal(tenths / 10, 1)) \(isSmall ? "MiB" : "GiB")"
    }

    /// Formats a node count as the start of an error message: `One node has` or `2 nodes have`.
    fileprivate static func nodes(_ count: Int) -> String {
        count == 1 ? "One node has" : "\(count) nodes have"
    }

    /// The error message for a request whose chain lost a stage that could not be replaced.
    private static func sentence(for loss: StageLoss, _ advice: Advice, _ names: NodeNames)
        -> String
    {
        let layers = loss.layers.inclusiveText
        let part = "node \(names.label(of: loss.node)) (layers \(layers))"
        return switch loss.cause {
        case .refused(.busy):
            "Every node with layers \(layers) is busy with other prompts: "
                + "\(advice.rawValue)."
        case .refused(.memory), .failed(.memory):
            "No node with layers \(layers) has enough free memory for this prompt. Try again "
                + "later, shorten the prompt, close other programs, or raise any --cache that you "
                + "have set."
        case .refused(let reason):
            "No node could take over from \(part): \(words(reason)). Try again."
        case .failed(let reason): "Generation failed at \(part): \(words(reason)). Try again."
        case .unreachable:
            "Can't reach \(part), and no other node took over. Try again."
        case .silent: "No response from \(part), and no other node took over. Try again."
        case .stuck: "Generation failed: \(part) stopped making progress. Try again."
        case .givenUp: "Generation failed: the chain could not be rebuilt. Try again."
        }
    }

    private static func words(_ reason: RefusalReason) -> String {
        switch reason {
        case .layersNotHeld: "it no longer holds those layers"
        case .busy: "it is busy"
        case .memory: "it has no memory left for requests"
        case .badOffer: "it rejected the offer as invalid"
        case .leaving: "it is leaving the mesh"
        case .nextUnreachable: "the previous stage can't reach it"
        case .computeFailed: "its computation failed"
        case .unknownRequest: "it has no record of the request"
        case .rowsNotKept: "it no longer has the activations it sent"
        case .unpaid:
            "the fleet's policy allows only its gateways to send requests, or the node's clock is "
                + "wrong"
        }
    }
}

/// Short status messages that say what a request is waiting for.
public enum WaitText {
    public static func words(
        for obstacle: RequestEnd, model: String, names: NodeNames = NodeNames()
    ) -> String {
        if case .modelTooLarge = obstacle,
            names.absences.contains(where: { $0.presence == .leaving }),
            let absences = FailureText.absences(behind: obstacle, names)
        {
            return "\(absences), and \(model) does not fit the other computers: waiting"
        }
        let status = status(obstacle, model: model, names: names)
        return FailureText.absences(behind: obstacle, names).map { "\($0); \(status)" } ?? status
    }

    private static func status(_ obstacle: RequestEnd, model: String, names: NodeNames) -> String {
        switch obstacle {
        case .layersMissing(let missing):
            let layers = layerList(missing)
            return "waiting for a node that holds layers \(layers)"
        case .modelTooLarge(let shortage):
            return "\(FailureText.tooLarge(shortage, model: model)): waiting for more memory"
        case .noPeerResponds: return "no peer responds at all: waiting for the network"
        case .memoryInUse: return "waiting for other models to make room for \(model)"
        case .noMemoryHere(let missing):
            return "waiting, because \(model) needs \(FailureText.size(missing)) more memory"
        case .loadingHere: return "waiting for this computer to load \(model)"
        case .layersLoading(_, let count):
            return "\(count == 1 ? "a node is" : "\(count) nodes are") still loading layers of "
                + "\(model): waiting"
        case .holdersNotIdle(_, let count, let presence):
            return "\(FailureText.nodes(count)) \(model) but \(count == 1 ? "is" : "are") not idle "
                + "(\(presence.word)): waiting"
        case .failed(.stageLost(let loss)) where loss.cause == .refused(.busy):
            let layers = loss.layers.inclusiveText
            return "every node with layers \(layers) is busy: waiting in the queue"
        case .failed(.stageLost(let loss))
        where [.refused(.memory), .failed(.memory)].contains(loss.cause):
            let layers = loss.layers.inclusiveText
            return "no node with layers \(layers) has free memory: waiting in the queue"
        case .failed(.stageLost(let loss)):
            let layers = loss.layers.inclusiveText
            let what =
                switch loss.cause {
                case .refused(.leaving), .failed(.leaving): "has stopped serving"
                case .refused(.layersNotHeld), .failed(.layersNotHeld): "has unloaded them"
                default: "is not responding"
                }
            return "node \(names.label(of: loss.node)) with layers \(layers) \(what): "
                + "waiting for it or a replacement"
        case .holdersIncompatible(_, let format) where format != .full:
            return "waiting for nodes that support \(format.newestPart.name)"
        default: return "waiting for nodes"
        }
    }
}

/// Formats layer ranges inclusively, such as `0-5, 9`.
private func layerList(_ ranges: [LayerRange]) -> String {
    ranges.map(\.inclusiveText).joined(separator: ", ")
}

extension Precision {
    /// The rounding that the fewest nodes support, and the option that turns it off.
    fileprivate var newestPart: (name: String, remedy: String) {
        cache == .f16
            ? ("\(activations.name) activations", "--activations f32")
            : ("a \(cache.name) KV cache", "--kv-cache f16")
    }
}
