import Gateway
import JSON
import Primitives
import Runtime
import Tokenizers

extension OpenedModel {
    /// The prompts of a request, as long as they may be, and up to where the answer goes on.
    func readyPrompts(of request: AnswerRequest) throws(GatewayError) -> [TokenPrompt] {
        guard request.cutsLongChats, case .chat(var chat) = request.prompts.first else {
            return try continuedPrompts(of: request)
        }
        // A quarter of the context is left for the answer, unless it is to be shorter.
        let quarter = traits.contextLength / 4
        let limit = traits.contextLength - min(request.maximumTokenCount ?? quarter, quarter)
        let excess = chat.textByteCount - limit * Limits.meanTokenByteCount
        if excess > 0 { chat = chat.withoutOldest(byteCount: excess) ?? chat }
        while true {
            var request = request
            request.prompts = [.chat(chat)]
            let prompts = try continuedPrompts(of: request)
            let count = prompts.first?.ids.count ?? 0
            // The part of the text that is too much, as far as tokens are equally long.
            let excess = chat.textByteCount * (count - limit) / max(1, count)
            guard count > limit, let shorter = chat.withoutOldest(byteCount: excess) else {
                return prompts
            }
            chat = shorter
        }
    }

    /// The prompts, without what ends the last message where the answer goes on with it.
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
        // Both are the same up to where the answer begins. Behind that its end has a mark, as a
        // rule; other templates get the words as the model would write them.
        let start = zip(whole, before).prefix { $0 == $1 }.count
        let end = whole[start...].lastIndex(where: text.stopIDs.contains)
        let ids =
            end.map { Array(whole[..<$0]) }
            ?? before + text.tokenizer.encode(answer, addSpecial: false, parseSpecial: false)
        for index in prompts.indices { prompts[index].ids = ids }
        return prompts
    }
}
