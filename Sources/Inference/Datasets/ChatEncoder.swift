import JSON
import Primitives
import Training

/// Turns a chat into examples in which every response follows the prompt that serving gives it.
///
/// With most templates, each response's prompt is a prefix of the whole chat, and one example holds
/// them all. A response whose prompt is not gets an example of its own.
struct ChatEncoder {
    let model: DatasetModel
    let maximumLength: Int

    func encode(_ chat: Conversation) throws(Problem) -> (examples: [TrainingExample], Set<Remark>)
    {
        guard chat.messages.count <= Limits.datasetMessageCount else {
            throw Problem(
                "The chat has more than \(Limits.datasetMessageCount) messages.", Self.split)
        }
        let weights = chat.messages.map { $0["weight"] }
        guard zip(weights, weights.dropFirst()).allSatisfy({ $0 == nil || $1 == nil || $0 == $1 })
        else {
            throw Problem(
                "Only one of two consecutive assistant messages is to be learned.",
                "Merge them, or put a user message between them.")
        }
        if model.template == nil, chat.tools.isEmpty, let (prompt, response) = chat.plain {
            let turn = try model.turn(prompt: prompt, response: response, mark: nil)
            try check(length: turn.ids.count)
            let spells = model.spellsControlToken(prompt + response)
            let example = TrainingExample(ids: turn.ids, targets: [turn.start..<turn.ids.count])
            return ([example], spells ? [.controlTokens] : [])
        }
        if let start = chat.plain?.prompt.prefix(64), model.spellsControlToken(String(start)),
            try model.encode(String(start), mark: DatasetModel.marks[0]).first.map(model.isControl)
                == true
        {
            throw Problem(
                "The prompt already has a chat template, which would be applied again.",
                "Remove its control tokens, or join it with the response as 'text'.")
        }
        var rendering = ChatRendering(chat, model: model)
        let examples = try examples(&rendering)
        return (examples, rendering.remarks.union(examples.count > 1 ? [.split] : []))
    }

    private func examples(_ chat: inout ChatRendering) throws(Problem) -> [TrainingExample] {
        guard let lastIndex = chat.responses.last else {
            throw Problem(
                "The chat has no response to learn.",
                "Add an assistant message after a user message, without 'weight': 0.")
        }
        let last = try chat.turn(at: lastIndex)
        if last.ids.count > model.contextLength { try check(length: last.ids.count) }
        var whole = TrainingExample(ids: last.ids, targets: [])
        var others: [TrainingExample] = []
        var finder = TurnFinder(model: model, ids: last.ids[..<last.start])
        var (longest, renderingCount, first) = (last.ids.count, 1, 0)
        for index in chat.responses.dropLast() {
            let shape = chat.messages[first...index].map(TurnFinder.Shape.init)
            first = index + 1
            if let target = finder.next(shape) {
                whole.targets.append(target)
                continue
            }
            renderingCount += 1
            guard renderingCount <= Limits.datasetRenderingCount else {
                throw Problem(
                    "The chat has more than \(Limits.datasetRenderingCount) responses that this "
                        + "model's template needs to write separately.", Self.split)
            }
            let turn = try chat.turn(at: index)
            let target = turn.start..<turn.ids.count
            let isInWhole =
                target.upperBound <= last.start && last.ids.starts(with: turn.ids)
                && whole.targets.last?.upperBound ?? 0 <= target.lowerBound
            finder.learn(shape, at: isInWhole ? target : nil)
            longest = max(longest, turn.ids.count)
            if isInWhole {
                whole.targets.append(target)
            } else if longest <= maximumLength {
                Self.add(turn, to: &others)
            }
        }
        try check(length: longest)
        whole.targets.append(last.start..<last.ids.count)
        return others + [whole]
    }

    /// Extends the last example with a turn that continues it, or else starts a new example.
    private static func add(_ turn: Turn, to examples: inout [TrainingExample]) {
        var example = TrainingExample(ids: turn.ids, targets: [turn.start..<turn.ids.count])
        if let last = examples.last, turn.ids[..<turn.start].starts(with: last.ids) {
            example.targets = examples.removeLast().targets + example.targets
        }
        examples.append(example)
    }

    private func check(length: Int) throws(Problem) {
        guard length > maximumLength else { return }
        guard length <= model.contextLength else {
            throw Problem(
                "The example has \(length) tokens, more than the model's context of "
                    + "\(model.contextLength).", "Shorten it.")
        }
        var problem = Problem(
            "The example has \(length) tokens, more than the maximum of \(maximumLength).",
            "Shorten it, or use --max-length \(length).")
        problem.neededLength = length
        throw problem
    }

    private static let split = "Split it into shorter chats."
}
