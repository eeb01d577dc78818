import Chats
import Generating
import JSON
import MeshNode
import Pipelines
import Primitives
import Store
import TextGeneration
import Transformers
import Wire

/// Prints a streaming response as text or as JSON lines.
final class AnswerPrinter {
    private let isJSON: Bool
    private let wantsStats: Bool
    private let wantsChain: Bool
    private let isRaw: Bool
    private var thoughts: ReasoningParser?
    private var spoken = ResponseDisplay()
    private var names = NodeNames()

    /// This process's node ID, which appears in the chain if the process runs layers itself.
    private let own: NodeID?

    init(_ settings: Settings, own: NodeID? = nil) {
        self.own = own
        isJSON = settings.wantsJSON
        wantsStats = settings.flag(.stats)
        wantsChain = wantsStats || settings.flag(.chain) && !isJSON
        isRaw = settings.flag(.raw)
    }

    /// Prints the progress of a response: its text, its chain, and what it is waiting for.
    func show(_ update: AnswerUpdate<RequestError>) {
        switch update {
        // Only a terminal shows reasoning apart. Piped output is the model's raw text.
        case .began(_, let beginning) where Console.isScreen && !isRaw:
            thoughts = ReasoningParser(
                chatTemplate: beginning.model.chatTemplate, promptEnd: beginning.promptEnd)
            if !beginning.model.lacksTemplate { spoken.expectMarkdown() }
        case .text(_, let text, _) where !text.isEmpty: tell(text)
        case .chain(.opened(let chain)), .chain(.repaired(let chain)): show(chain: chain)
        case .chain(.waiting(_, let reason)): Console.note("(\(reason))")
        default: break
        }
    }

    /// Prints the next part of a response's text.
    func tell(_ text: String) {
        if isJSON {
            var line = JSONLine()
            line.add("delta", text)
            Console.line(line.text)
        } else {
            spoken.show(thoughts?.read(text) ?? [.text(text)])
        }
    }

    /// If asked to, prints a request's chain when it opens and after each failover.
    private func show(chain: [ChainStatus.Stage]) {
        guard wantsChain else { return }
        if Console.isScreen, !spoken.text.isEmpty { spoken.show([.text("\n")]) }
        guard isJSON else { return Console.note("(chain: \(text(of: chain)))") }
        var line = JSONLine()
        line.add("chain", objects(of: chain))
        Console.line(line.text)
    }

    private func objects(of chain: [ChainStatus.Stage]) -> [JSONLine] {
        chain.map { seat in
            var object = JSONLine()
            object.add("node", seat.node.description)
            if let name = seat.name { object.add("name", name) }
            object.add("layers", [seat.layers.lower, seat.layers.upper])
            return object
        }
    }

    private func text(of chain: [ChainStatus.Stage]) -> String {
        chain.map { stage in
            "\(stage.node == own ? "this process" : stage.label) layers "
                + "\(stage.layers.inclusiveText)"
        }.joined(separator: ", ")
    }

    /// Prints the text that has been held back, also if the response has failed.
    func finishText() {
        spoken.show(thoughts?.finish() ?? [])
        thoughts = nil
        spoken.finish()
    }

    func finish(_ answer: Answer) {
        names = answer.names
        finishText()
        show(answer)
        for notice in answer.notices { Console.note("(\(notice))") }
        guard answer.isCutShort else { return }
        Console.note(
            "(response truncated after \(answer.ids.count) tokens: no node has memory for more; "
                + "close other programs or models, or raise any --cache that you have set)")
    }

    private func show(_ answer: Answer) {
        guard !isJSON else { return Console.line(object(answer).text) }
        if !spoken.last.hasSuffix("\n") { Console.out("\n") }
        guard wantsStats else { return }
        let stats = answer.stats
        var words = [
            "\(answer.ids.count) tokens", "\(decimal(stats.tokensPerSecond, 1)) tokens/s",
            "first token in \(decimal(Double(stats.firstTokenMicroseconds) / 1_000, 1)) ms",
        ]
        if stats.cachedTokenCount > 0 {
            words.append(counted(stats.cachedTokenCount, "cached token"))
        }
        words += stats.drafts?.words(tokenCount: answer.ids.count) ?? []
        if !answer.chain.isEmpty {
            words.append("network \(decimal(100 * stats.networkShare, 0))%")
            if stats.repairCount > 0 { words.append(counted(stats.repairCount, "failover")) }
            words.append("\(stats.receiptCount) of \(answer.chain.count) receipts signed")
            words.append(stats.check.sentence)
        }
        let sampling = answer.sampling
        words += ["temperature \(sampling.temperature)", "top-p \(sampling.topP)"]
        if sampling.topK > 0 { words.append("top-k \(sampling.topK)") }
        if sampling.minP > 0 { words.append("min-p \(sampling.minP)") }
        let (activations, cache) = (answer.precision.activations, answer.precision.cache)
        if activations != .f32 { words.append("\(activations.name) activations") }
        if cache != .f16 { words.append("\(cache.name) KV cache") }
        if let drafter = stats.drafter, stats.draftedCount > 0 {
            Console.note("(drafter: \(drafter))")
        }
        for (stage, group) in groups(of: answer) {
            let isStage = answer.chain.contains { $0.node == stage }
            let leader =
                stage != own ? names.label(of: stage) : isStage ? "this process" : "output head"
            Console.note("(\(leader): \(group.sentence(naming: names.label)))")
        }
        for hop in stats.hops { Console.note("(\(text(of: hop)))") }
        Console.note("(\(words.joined(separator: ", ")), seed \(answer.seed))")
    }

    private func groups(of answer: Answer) -> [(stage: NodeID, status: GroupStatus)] {
        let others = answer.chain.map(\.node).filter { $0 != own }
        return ([own].compactMap { $0 } + others).compactMap { node in
            answer.stats.groups[node].map { (node, $0) }
        }
    }

    private func object(_ stage: NodeID, _ group: GroupStatus) -> JSONLine {
        var object = JSONLine()
        object.add("stage", stage.description)
        object.add("isActive", group.isActive)
        if group.speedPercent > 0 { object.add("speedup", Double(group.speedPercent) / 100) }
        let helpers = group.helpers.map { helper in
            var object = JSONLine()
            object.add("node", helper.node.description)
            object.add("state", "\(helper.state)")
            object.add("share", Double(helper.share) / 1_000)
            return object
        }
        object.add("helpers", helpers)
        return object
    }

    private func text(of hop: HopReport) -> String {
        let ends = [hop.from, hop.to].map { $0 == own ? "this process" : names.label(of: $0) }
        return "hop \(ends[0]) to \(ends[1]): "
            + "\(hop.bytesPerSecond.map(LinkText.rate) ?? "too little data for a rate"), "
            + "\(LinkText.loss(perMillion: hop.lossPerMillion)) loss, "
            + "RTT \(decimal(hop.roundTrip.seconds * 1_000, 1)) ms"
    }

    private func object(_ hop: HopReport) -> JSONLine {
        var object = JSONLine()
        object.add("from", hop.from.description)
        object.add("to", hop.to.description)
        if let rate = hop.bytesPerSecond { object.add("bitsPerSecond", rate * 8) }
        object.add("loss", Double(hop.lossPerMillion) / 1e6)
        object.add("roundTripMilliseconds", hop.roundTrip.seconds * 1_000)
        return object
    }

    /// With `--json`, prints the error of a failed prompt as the final JSON line.
    func fail(_ sentence: String) {
        guard isJSON else { return }
        var line = JSONLine()
        line.add("finish", "error")
        line.add("error", sentence)
        Console.line(line.text)
    }

    private func object(_ answer: Answer) -> JSONLine {
        var line = JSONLine()
        line.add("text", answer.text)
        line.add("ids", answer.ids)
        if !answer.likelihoods.isEmpty {
            line.add("logprobs", answer.likelihoods.map(\.object))
        }
        line.add("promptIds", answer.promptIDs)
        line.add("finish", answer.finish.rawValue)
        line.add("seed", raw: String(answer.seed))
        line.add("activations", answer.precision.activations.name)
        line.add("kvCache", answer.precision.cache.name)
        line.add("model", answer.model.name)
        line.add("modelDigest", answer.model.digest.description)
        line.add("chain", objects(of: names.stages(of: answer.chain)))
        let stats = answer.stats
        var object = JSONLine()
        object.add("tokensPerSecond", stats.tokensPerSecond)
        object.add("firstTokenMilliseconds", Double(stats.firstTokenMicroseconds) / 1_000)
        object.add("networkShare", stats.networkShare)
        object.add("drafted", stats.draftedCount)
        object.add("wastedTokens", stats.wastedTokenCount)
        object.add("draftsHeld", stats.acceptedDraftCount)
        if let drafter = stats.drafter { object.add("drafter", drafter) }
        object.add("draftSpeedup", stats.drafts?.speedup ?? 1)
        object.add("accounts", stats.receiptCount)
        object.add("check", stats.check.word)
        object.add("mended", stats.repairCount)
        object.add("tokenMicroseconds", stats.tokenMicroseconds.map(Int.init))
        object.add("temperature", raw: JSONText.number(answer.sampling.temperature))
        object.add("topP", raw: JSONText.number(answer.sampling.topP))
        object.add("topK", answer.sampling.topK)
        object.add("minP", raw: JSONText.number(answer.sampling.minP))
        object.add("hops", stats.hops.map(self.object))
        object.add("groups", groups(of: answer).map { self.object($0, $1) })
        line.add("stats", object)
        return line
    }
}
