import Identity
public import MeshNode
public import Pipelines
import Primitives
import Wire

/// Sentences about failed requests.
public enum FailureText {
    /// What somebody can do who waited in vain.
    public enum Patience: String {
        /// In a terminal.
        case option = "wait longer with --wait SECONDS"
        /// A client, whose server waits as long as it was told.
        case later = "ask again later"
    }

    public static func sentence(
        for end: RequestEnd, model: String, patience: Patience = .option
    ) -> String {
        let waiting = patience.rawValue
        switch end {
        case .layersMissing(let missing):
            let layers = missing.map(\.description).joined(separator: ", ")
            return "Nobody within reach holds layers \(layers) of \(model): start a node with "
                + "bored node --model \(model), or \(waiting)."
        case .modelTooLarge(let shortage): return sentence(for: shortage, model: model)
        case .layersLoading(_, let count):
            return "\(count == 1 ? "One node is" : "\(count) nodes are") still loading layers of "
                + "\(model): \(waiting)."
        case .loadingHere: return "This computer is still loading \(model): \(waiting)."
        case .holdersNotIdle(_, 1, .paused):
            return "The node that has \(model) is paused: bored resume ends that, if it is yours; "
                + "else \(waiting)."
        case .holdersNotIdle(_, let count, let presence):
            return "\(nodes(count)) \(model), and work\(count == 1 ? "s" : "") only while idle, "
                + "which is not so now (\(presence.word)): \(waiting), or have the model on this "
                + "computer, which always answers you: bored model get."
        case .unknownModel: return "Nobody has described the model \(model) yet: ask again."
        case .tooMany: return "This node serves as many requests as it takes: try again."
        case .holdersNotAllowed(let missing):
            let layers = missing.map(\.description).joined(separator: ", ")
            return "Layers \(layers) of \(model) are held only by nodes that --region or --private "
                + "rule out, or that have lied: start another node, or \(waiting)."
        case .holdersIncompatible(let missing, let format):
            let layers = missing.map(\.description).joined(separator: ", ")
            let holders = "The nodes that hold layers \(layers) of \(model)"
            return format == .f32
                ? "\(holders) use a different arithmetic scheme. Run the same version everywhere."
                : "\(holders) do not support \(format.name) activations. Upgrade them, or use "
                    + "--activations f32."
        case .unconfirmed:
            return "No second chain of other nodes, in other networks, can compute \(model) to "
                + "compare: start more nodes, have the model here, or ask with --check spot."
        case .disputed:
            return
                "Two chains of nodes gave different results for \(model), so one of them is wrong, "
                + "and no third could decide: ask again, or have the model on this computer."
        case .namesake(let pinned, let served):
            return "\(model) means \(pinned) on this computer, and the nodes within reach serve "
                + "another model by that name, \(served). If you want that one, ask for it by its "
                + "digest, or forget the first: bored model remove \(pinned.short)."
        case .failed(let failure): return sentence(for: failure, patience: patience)
        }
    }

    public static func sentence(
        for failure: RequestFailure, patience: Patience = .option
    ) -> String {
        switch failure {
        case .stageLost(let loss): sentence(for: loss, patience)
        case .abandoned: "The answer was given up: nothing was asked of its stages for too long."
        }
    }

    private static func sentence(for shortage: ModelShortage, model: String) -> String {
        let nodes = shortage.nodeCount == 1 ? "that node lends" : "those nodes lend"
        return "\(tooLarge(shortage, model: model)): its layers take "
            + "\(size(shortage.neededByteCount)), and \(nodes) "
            + "\(size(shortage.lentByteCount, .down)) (a node holds whole layers only). Lend more "
            + "with bored node --memory SIZE, or start another node with --model \(model)."
    }

    /// `large is too large by 1.5 GiB for the 2 nodes that serve it`
    fileprivate static func tooLarge(_ shortage: ModelShortage, model: String) -> String {
        let nodes =
            shortage.nodeCount == 1
            ? "node that serves" : "\(shortage.nodeCount) nodes that serve"
        return "\(model) is too large by \(size(shortage.missingByteCount)) for the \(nodes) it"
    }

    /// `1.5 GiB`, or mebibytes where that is less than one. Who lends as much as is said to be
    /// missing has enough.
    static func size(
        _ byteCount: UInt64, _ rule: FloatingPointRoundingRule = .up
    ) -> String {
        let isSmall = byteCount < 1 << 30
        let tenths = (Double(byteCount) * 10 / Double(isSmall ? 1 << 20 : 1 << 30)).rounded(rule)
        return "\(decimal(tenths / 10, 1)) \(isSmall ? "MiB" : "GiB")"
    }

    /// `2 nodes have`
    fileprivate static func nodes(_ count: Int) -> String {
        count == 1 ? "One node has" : "\(count) nodes have"
    }

    /// A stage that was lost and could not be replaced.
    private static func sentence(for loss: StageLoss, _ patience: Patience) -> String {
        let part = "node \(loss.node.short) (layers \(loss.layers))"
        return switch loss.cause {
        case .refused(.busy):
            "Every node with layers \(loss.layers) is busy with other prompts: "
                + "\(patience.rawValue)."
        case .refused(.memory), .failed(.memory):
            "No node with layers \(loss.layers) has memory left for this prompt: ask again later, "
                + "shorten it, or start nodes with a larger --cache."
        case .refused(let reason): "Nobody took the part of \(part): \(words(reason)). Ask again."
        case .failed(let reason): "The answer broke off at \(part): \(words(reason)). Ask again."
        case .unreachable:
            "There is no way to \(part), and nobody else took its part. Ask again."
        case .silent: "No word comes from \(part), and nobody else took its part. Ask again."
        case .stuck: "The answer broke off: \(part) gets on with nothing. Ask again."
        case .givenUp: "The answer broke off: the chain could not be made anew. Ask again."
        }
    }

    private static func words(_ reason: RefusalReason) -> String {
        switch reason {
        case .layersNotHeld: "it does not hold them any more"
        case .busy: "it is busy"
        case .memory: "its memory for requests is full"
        case .badOffer: "it could not make sense of the offer"
        case .leaving: "it is leaving"
        case .nextUnreachable: "the stage before it can't reach it"
        case .computeFailed: "it could not compute them"
        case .unknownRequest: "it knows nothing of the request"
        case .rowsNotKept: "it keeps too little of what it sent"
        }
    }
}

/// What a prompt waits for, in a few words.
public enum WaitText {
    public static func words(for obstacle: RequestEnd, model: String) -> String {
        switch obstacle {
        case .layersMissing(let missing):
            let layers = missing.map(\.description).joined(separator: ", ")
            return "no node was found that holds layers \(layers) now: waiting for one"
        case .modelTooLarge(let shortage):
            return "\(FailureText.tooLarge(shortage, model: model)): waiting for more memory"
        case .loadingHere: return "this computer is loading \(model) itself: waiting"
        case .layersLoading(_, let count):
            return "\(count == 1 ? "a node is" : "\(count) nodes are") still loading layers of "
                + "\(model): waiting"
        case .holdersNotIdle(_, let count, let presence):
            return "\(FailureText.nodes(count)) \(model) and "
                + "\(count == 1 ? "is" : "are") not idle now (\(presence.word)): waiting"
        case .failed(.stageLost(let loss)) where loss.cause == .refused(.busy):
            return "every node with layers \(loss.layers) is busy: waiting in line"
        case .failed(.stageLost(let loss))
        where [.refused(.memory), .failed(.memory)].contains(loss.cause):
            return "no node with layers \(loss.layers) has memory left: waiting in line"
        case .failed(.stageLost(let loss)):
            return "node \(loss.node.short) with layers \(loss.layers) does not answer: waiting "
                + "for it or another"
        case .holdersIncompatible(_, let format) where format != .f32:
            return "waiting for nodes that support \(format.name) activations"
        default: return "waiting for nodes"
        }
    }
}
