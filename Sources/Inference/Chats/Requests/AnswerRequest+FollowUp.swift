import JSON

extension AnswerRequest {
    /// What stands for the user's reply in a follow-up.
    public static let replyPlaceholder = "?"

    /// A request that only reads what an agent will send once its user has replied to a response.
    /// Nil if this is no agent's request, or if the response calls a tool, whose result comes next.
    ///
    /// - Parameter promptEnd: The last tokens of this request's prompt, as text.
    public func followUp(to response: String, from model: ModelTraits, promptEnd: String)
        -> AnswerRequest?
    {
        guard case .chat(var chat) = prompts.first, !chat.tools.isEmpty, !chat.continuesAnswer,
            answerCount == 1, keepSeconds != 0, maximumTokenCount != 0
        else { return nil }
        let beginning = AnswerBeginning(
            model: model, promptTokenCount: 0, seed: 0, promptEnd: promptEnd)
        var reader = AnswerReader(chat, form, beginning)
        var end = AnswerEnd(
            reason: .stop, tokenCount: 0, firstTokenMicroseconds: 0, decodeMicroseconds: 0)
        var (text, thoughts) = ("", "")
        for piece in reader.read(response) + reader.finish(&end) {
            switch piece {
            case .text(let more): text += more
            case .thoughts(let more): thoughts += more
            case .call, .arguments: return nil
            }
        }
        // A client that has never sent reasoning back won't start now.
        let earlier = chat.messages.filter { $0.role == "assistant" }
        let isSentBack = earlier.isEmpty || earlier.contains { $0["reasoning_content"] != nil }
        var message = JSONValue.message("assistant", text)
        if isSentBack, !thoughts.isEmpty {
            message = message.with("reasoning_content", .string(thoughts))
        }
        chat.messages += [message, .message("user", Self.replyPlaceholder)]
        var next = self
        (next.prompts, next.maximumTokenCount, next.isBackground) = ([.chat(chat)], 0, true)
        (next.likelihoodCount, next.wantsPromptLikelihoods, next.wantsRecord) = (nil, false, false)
        return next
    }
}
