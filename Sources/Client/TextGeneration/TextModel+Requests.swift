public import Chats
public import JSON
import Platform
import Primitives
import Templates
import Tokenizers
public import Transformers

/// Turns a request into tokens and settings, wherever it comes from and wherever it runs.
extension TextModel {
    /// Tokenizes one of the prompts of a `PreparedRequest`.
    public func ids(
        of prompt: AnswerRequest.Prompt, tools: JSONValue, images: ImageMarkup? = nil,
        addsSpecialTokens: Bool? = nil
    ) throws(InvalidRequest) -> [Int] {
        switch prompt {
        case .tokens(let ids): ids
        case .text(let text):
            tokenizer.encode(text, addSpecial: addsSpecialTokens ?? true, parseSpecial: true)
        case .plainText(let text):
            try Self.rendering {
                try encode(text, addSpecial: addsSpecialTokens ?? true, parseSpecial: false)
            }
        case .infill(let infill): try ids(of: infill).ids
        case .chat where addsSpecialTokens == true:
            try tokenizer.model.prefixIDs + ids(of: prompt, tools: tools, images: images)
                + tokenizer.model.suffixIDs
        case .chat(let chat):
            try Self.rendering {
                let documents = chat.variables["documents"] ?? .null
                guard let images else {
                    return try promptIDs(
                        forChat: chat.messages, tools: tools, documents: documents,
                        others: chat.variables)
                }
                return try promptIDs(
                    forChat: chat.messages, images: images, tools: tools, documents: documents,
                    others: chat.variables)
            }
        }
    }

    /// The text of a `PreparedRequest`'s chat, without any start token that the tokenizer adds.
    public func text(of chat: Chat, tools: JSONValue) throws(InvalidRequest) -> String {
        let text = try Self.rendering {
            try render(
                chat.messages, tools: tools, documents: chat.variables["documents"] ?? .null,
                others: chat.variables)
        }
        let start = tokenizer.model.prefixIDs.flatMap {
            tokenizer.bytes(of: $0, skipSpecial: false)
        }
        return String(decoding: text.utf8.trimmingPrefix(start), as: UTF8.self)
    }

    private static func rendering<Value>(_ body: () throws -> Value) throws(InvalidRequest) -> Value
    {
        do {
            return try body()
        } catch TemplateError.raised(let reason) {
            throw .template("The model's chat template rejected the messages: \(reason)")
        } catch {
            throw .template("\(error)")
        }
    }

    /// The settings of a request's first response, without its grammar and images.
    public func settings(for request: AnswerRequest, _ traits: ModelTraits) -> GenerationSettings {
        var ends = stopIDs
        if case .infill = request.prompts.first { ends += infillTokens?.all ?? [] }
        let banned = request.ignoresEnd ? ends.filter { !request.stopIDs.contains($0) } : []
        var settings = GenerationSettings(
            sampling: request.sampling(for: traits, banning: banned),
            // At least one token is generated. It is withheld if the client wanted none.
            maximumTokenCount: max(1, request.maximumTokenCount ?? Limits.positionCount),
            stopIDs: ends + request.stopIDs.filter { !ends.contains($0) },
            stopStrings: request.stopStrings,
            likelihoodCount: request.likelihoodCount)
        settings.precision = Precision(
            activations: request.activations ?? .f32, cache: request.kvCache ?? .f16)
        settings.keepsPromptLikelihoods = request.wantsPromptLikelihoods
        settings.showsSpecialTokens = request.showsSpecialTokens
        if settings.sampling.extras.dry != nil { settings.tokenizer = tokenizer }
        return settings
    }

    /// Throws if a request's field has token IDs that are meant for another vocabulary.
    public func checkTokens(_ ids: [Int], in field: String) throws(InvalidRequest) {
        guard let id = ids.first(where: { $0 >= shape.vocabularySize }) else { return }
        throw .unknownToken(id, field: field, vocabularySize: shape.vocabularySize)
    }

    /// What ends the text of a response, or nil if its stop strings simply apply everywhere.
    public func stops(
        for request: AnswerRequest, _ traits: ModelTraits, promptIDs: [Int]
    ) -> (any TextStops)? {
        if case .infill(let infill) = request.prompts.first {
            return InfillStops(infill, stopStrings: request.stopStrings) { SystemClock.now() }
        }
        guard case .chat = request.prompts.first, !request.stopStrings.isEmpty else { return nil }
        return ResponseStops(request.stopStrings, traits, promptEnd: end(ofPrompt: promptIDs))
    }
}
