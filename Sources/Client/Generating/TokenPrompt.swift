import Chats
import JSON
public import Primitives
import Templates
import TextGeneration
import Tokenizers
public import Transformers
import Vision

/// A tokenized prompt and its generation settings.
public struct TokenPrompt: Sendable {
    public internal(set) var ids: [Int]
    /// The images whose tokens are in a prompt, in order. They are encoded before generation.
    var images: [PlannedImage] = []
    var settings: GenerationSettings
    /// The minimum time between the tokens of a response, which demos use to slow down generation.
    public var pace = Interval.zero
    /// The number of tokens after which the response is held until `AnswerService.hold` releases
    /// it. Tests use this to inject a fault at a chosen token.
    public var heldTokenCount: Int?
    /// How many of the oldest messages were left out so that a chat fits in the context.
    var droppedMessageCount = 0

    public init(ids: [Int], settings: GenerationSettings) {
        self.ids = ids
        self.settings = settings
    }
}

extension OpenedModel {
    /// Applies the model's chat template to an API request and tokenizes it, producing one prompt
    /// for each response that the request asks for.
    func prompts(of request: AnswerRequest) throws(InvalidRequest) -> [TokenPrompt] {
        let prepared = try grammars.prepare(request, for: traits)
        var prompts: [TokenPrompt] = []
        for prompt in prepared.prompts {
            var images: [PlannedImage] = []
            if case .chat(let chat) = prompt { images = planned(chat) }
            let ids = try ids(of: prompt, images, tools: prepared.tools)
            let matcher = prepared.grammar.map {
                grammars.matcher(for: $0, of: request, traits, promptIDs: ids)
            }
            for number in 0..<request.answerCount {
                // Responses to the same prompt use consecutive seeds.
                var sampling = request.sampling(for: traits)
                sampling.seed &+= UInt64(number)
                var settings = GenerationSettings(
                    sampling: sampling,
                    // At least one token is generated. It is withheld if the client wanted none.
                    maximumTokenCount: max(1, request.maximumTokenCount ?? Limits.positionCount),
                    stopIDs: text.stopIDs, stopStrings: request.stopStrings,
                    likelihoodCount: request.likelihoodCount)
                settings.grammar = matcher
                settings.precision = Precision(
                    activations: request.activations ?? .f32, cache: request.kvCache ?? .f16)
                settings.keepsPromptLikelihoods = request.wantsPromptLikelihoods
                prompts.append(TokenPrompt(ids: ids, settings: settings))
                prompts[prompts.count - 1].images = images
            }
        }
        return prompts
    }

    private func ids(
        of prompt: AnswerRequest.Prompt, _ images: [PlannedImage], tools: JSONValue
    ) throws(InvalidRequest) -> [Int] {
        switch prompt {
        case .tokens(let ids): return ids
        case .text(let words):
            // Parse control tokens, which editors use for fill-in-the-middle.
            return text.tokenizer.encode(words, addSpecial: true, parseSpecial: true)
        case .chat(let chat):
            do throws(TemplateError) {
                return try ids(of: chat, images, tools: tools)
            } catch {
                var message = "\(error)"
                if case .raised(let reason) = error {
                    message = "The model's chat template rejected the messages: \(reason)"
                }
                throw .template(message)
            }
        }
    }
}

extension OpenedModel {
    /// Tokenizes a request's prompts, dropping old messages from an overlong chat if the request
    /// allows it.
    func readyPrompts(of request: AnswerRequest) throws(InvalidRequest) -> [TokenPrompt] {
        guard request.cutsLongChats, case .chat(var chat) = request.prompts.first else {
            return try continuedPrompts(of: request)
        }
        let messageCount = chat.messages.count
        // Reserve a quarter of the context for the response, or its token limit if that is less.
        let quarter = traits.contextLength / 4
        let limit = traits.contextLength - min(request.maximumTokenCount ?? quarter, quarter)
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

    /// Tokenizes an API request's prompts. If the response is to continue a chat's last assistant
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
