import Gateway
import JSON
import Primitives
import TextGeneration
import Tokenizers

extension OpenedModel {
    /// Tokenizes a request's prompts, dropping old messages from an overlong chat if the request
    /// allows it.
    func readyPrompts(of request: AnswerRequest) throws(GatewayError) -> [TokenPrompt] {
        guard request.cutsLongChats, case .chat(var chat) = request.prompts.first else {
            return try continuedPrompts(of: request)
        }
        // Reserve a quarter of the context for the response, or its token limit if that is less.
        let quarter = traits.contextLength / 4
        let limit = traits.contextLength - min(request.maximumTokenCount ?? quarter, quarter)
        let excess = chat.textByteCount - limit * Limits.meanTokenByteCount
        if excess > 0 { chat = chat.withoutOldest(byteCount: excess) ?? chat }
        while true {
            var request = request
            request.prompts = [.chat(chat)]
            let prompts = try continuedPrompts(of: request)
            let count = prompts.first?.ids.count ?? 0
            // Estimate the excess in bytes, assuming tokens of equal length.
            let excess = chat.textByteCount * (count - limit) / max(1, count)
            guard count > limit, let shorter = chat.withoutOldest(byteCount: excess) else {
                return prompts
            }
            chat = shorter
        }
    }

    /// Tokenizes the prompts. If the response continues the last message, that message's terminator
    /// is removed.
    private func continuedPrompts(
        of request: AnswerRequest
    ) throws(GatewayError) -> [TokenPrompt] {
        var prompts = try prompts(of: request)
        guard case .chat(var chat) = request.prompts.first, chat.continuesAnswer,
            let answer = chat.messages.popLast()?["content"]?.string, let whole = prompts.first?.ids
        else { return prompts }
        chat.continuesAnswer = false
        var request = request
        request.prompts = [.chat(chat)]
        let before = try self.prompts(of: request).first?.ids ?? []
        // Both renderings match up to the start of the response, which usually ends with a stop
        // token. If the template has none, append the text as the model would have written it.
        let start = zip(whole, before).prefix { $0 == $1 }.count
        let end = whole[start...].lastIndex(where: text.stopIDs.contains)
        let ids =
            end.map { Array(whole[..<$0]) }
            ?? before + text.tokenizer.encode(answer, addSpecial: false, parseSpecial: false)
        for index in prompts.indices { prompts[index].ids = ids }
        return prompts
    }
}
