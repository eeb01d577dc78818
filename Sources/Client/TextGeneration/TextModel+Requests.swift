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
        of prompt: AnswerRequest.Prompt, tools: JSONValue, images: ImageMarkup? = nil
    ) throws(InvalidRequest) -> [Int] {
        switch prompt {
        case .tokens(let ids): ids
        case .text(let text): tokenizer.encode(text, addSpecial: true, parseSpecial: true)
        case .plainText(let text): try Self.rendering { try promptIDs(for: text, isRaw: true) }
        case .infill(let infill): try ids(of: infill).ids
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

    private static func rendering(_ body: () throws -> [Int]) throws(InvalidRequest) -> [Int] {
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
        var settings = GenerationSettings(
            sampling: request.sampling(for: traits),
            // At least one token is generated. It is withheld if the client wanted none.
            maximumTokenCount: max(1, request.maximumTokenCount ?? Limits.positionCount),
            stopIDs: stopIDs, stopStrings: request.stopStrings,
            likelihoodCount: request.likelihoodCount)
        settings.precision = Precision(
            activations: request.activations ?? .f32, cache: request.kvCache ?? .f16)
        settings.keepsPromptLikelihoods = request.wantsPromptLikelihoods
        if case .infill = request.prompts.first { settings.stopIDs += infillTokens?.all ?? [] }
        return settings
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
