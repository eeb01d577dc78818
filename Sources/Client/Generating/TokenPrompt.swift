import Chats
import Grammars
import JSON
import Primitives
import TextGeneration
import Tokenizers
import Transformers
import Vision

/// A tokenized prompt and its generation settings.
struct TokenPrompt: Sendable {
    var ids: [Int]
    /// The images whose tokens are in a prompt, in order. They are encoded before generation.
    var images: [PlannedImage] = []
    var settings: GenerationSettings
    /// How many of the oldest messages were left out so that a chat fits in the context.
    var droppedMessageCount = 0
    /// Whether an infill lost text to fit in the context.
    var isShortened = false
    /// The prompt as text, if the request only asks for that.
    var text: String?
}

extension OpenedModel {
    /// Applies the model's chat template to a request and tokenizes it, producing one prompt
    /// for each response that the request asks for.
    func prompts(of request: AnswerRequest) throws(InvalidRequest) -> [TokenPrompt] {
        let prepared = try grammars.prepare(request, for: traits)
        try text.checkTokens(request.sampling.biases.map(\.id), in: "logit_bias")
        try text.checkTokens(request.stopIDs, in: "stop_token_ids")
        if request.wantsRecord, let grammar = prepared.grammar, grammar.encoded == nil {
            throw .template("A record can't hold a schema with a number beyond JSON's range.")
        }
        var prompts: [TokenPrompt] = []
        for prompt in prepared.prompts {
            var images: [PlannedImage] = []
            if case .chat(let chat) = prompt { images = planned(chat) }
            let (ids, isShortened): ([Int], Bool)
            if case .infill(let infill) = prompt, request.cutsLongChats {
                (ids, isShortened) = try text.ids(
                    of: infill, limit: request.promptTokenLimit(for: traits))
            } else {
                ids = try text.ids(
                    of: prompt, tools: prepared.tools, images: markup(of: images),
                    addsSpecialTokens: request.addsSpecialTokens)
                isShortened = false
            }
            var settings = text.settings(for: request, traits)
            settings.grammar = prepared.grammar.map {
                grammars.matcher(for: $0, of: request, traits, promptIDs: ids)
            }
            for _ in 0..<request.answerCount {
                prompts.append(
                    TokenPrompt(
                        ids: ids, images: images, settings: settings, isShortened: isShortened))
                // Responses to the same prompt use consecutive seeds.
                settings.sampling.seed &+= 1
            }
        }
        return prompts
    }

    /// Tokenizes a request's prompts, dropping old messages from an overlong chat if the request
    /// allows it.
    func readyPrompts(of request: AnswerRequest) throws(InvalidRequest) -> [TokenPrompt] {
        guard request.cutsLongChats, case .chat(var chat) = request.prompts.first else {
            return try continuedPrompts(of: request)
        }
        let messageCount = chat.messages.count
        let limit = request.promptTokenLimit(for: traits)
        let excess = chat.textByteCount - limit * Limits.meanTokenByteCount
        if excess > 0 { chat = chat.withoutOldest(byteCount: excess) ?? chat }
        while true {
            var request = request
            request.prompts = [.chat(chat)]
            var prompts = try continuedPrompts(of: request)
            for index in prompts.indices {
                prompts[index].droppedMessageCount = messageCount - chat.messages.count
            }
            let count = prompts.first?.ids.count ?? 0
            // Estimate the excess in bytes, assuming tokens of equal length.
            let textCount = max(1, count - (prompts.first?.imageTokenCount ?? 0))
            let byteCount = chat.textByteCount
            guard count > limit else { return prompts }
            let shorter = chat.withoutOldest(byteCount: byteCount * (count - limit) / textCount) {
                byteCount * (vision?.planned($0).plan.tokenCount ?? 0) / textCount
            }
            guard let shorter else { return prompts }
            chat = shorter
        }
    }

    /// A request's only prompt as text: a chat as its template renders it, or decoded tokens.
    func promptText(of request: AnswerRequest, ids: [Int]) throws(InvalidRequest) -> String {
        guard case .chat(var chat) = request.prompts.first else {
            try text.checkTokens(ids, in: "tokens")
            return text.tokenizer.decode(ids, skipSpecial: false)
        }
        let begun = chat.continuesAnswer ? chat.messages.popLast()?["content"]?.string : nil
        var request = request
        request.prompts = [.chat(chat)]
        let prepared = try grammars.prepare(request, for: traits)
        guard case .chat(let adapted) = prepared.prompts[0] else { preconditionFailure("no chat") }
        return try text.text(of: adapted, tools: prepared.tools) + (begun ?? "")
    }

    /// Tokenizes a request's prompts. If the response is to continue a chat's last assistant
    /// message, that message's end-of-turn tokens are removed.
    private func continuedPrompts(
        of request: AnswerRequest
    ) throws(InvalidRequest) -> [TokenPrompt] {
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
