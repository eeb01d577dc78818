public import Chats
import Images
public import JSON
import Primitives
import Templates
import TextGeneration
import Tokenizers
public import Transformers
import Vision
import Wire

/// An image in a prompt, and how the model's vision encoder will resize it and cut it into tiles.
struct PlannedImage: Sendable {
    let image: ChatImage
    let plan: ImagePlan
}

/// A model's vision encoder, loaded for the prompts that have images.
struct OpenedEncoder: Sendable {
    let encoder: VisionEncoder
    let manifest: ModelManifest
    /// The root hash of the vision encoder's piece, which identifies its weights.
    let root: Digest
    /// The most tokens that an image may take (`--image-tokens`), or nil for the model's default.
    let tokenLimit: Int?
    /// The most tokens of one image that the model's stages can compute, or nil for any number.
    let stageTokenLimit: Int?

    func planned(_ image: ChatImage) -> PlannedImage {
        let limit = [tokenLimit, image.tokenLimit].compactMap { $0 }.min()
        var plan = encoder.plan(for: image.file.size, tokenLimit: limit)
        if let stageTokenLimit, plan.tokenCount > stageTokenLimit {
            plan = encoder.plan(for: image.file.size, tokenLimit: stageTokenLimit)
        }
        return PlannedImage(image: image, plan: plan)
    }
}

extension OpenedModel {
    /// Tokenizes a chat for `AnswerService.generate`. If it has images, the model must have been
    /// opened with its vision encoder.
    public func prompt(
        for chat: Chat, tools: JSONValue, documents: JSONValue, settings: GenerationSettings
    ) throws -> TokenPrompt {
        let images = planned(chat)
        guard images.count <= Limits.imageCount else {
            throw RequestError.invalid(.tooManyImages(images.count))
        }
        var prompt = TokenPrompt(
            ids: try ids(of: chat, images, tools: tools, documents: documents), settings: settings)
        prompt.images = images
        return prompt
    }

    /// Decides how each image of a chat is resized, which needs only its file's headers.
    func planned(_ chat: Chat) -> [PlannedImage] {
        vision.map { chat.shownImages.map($0.planned) } ?? []
    }

    /// Applies the chat template to a chat and tokenizes it, with the image tokens of its images.
    func ids(
        of chat: Chat, _ images: [PlannedImage], tools: JSONValue, documents: JSONValue = .null
    ) throws(TemplateError) -> [Int] {
        guard let encoder = vision?.encoder, !images.isEmpty else {
            return try text.promptIDs(
                forChat: chat.messages, tools: tools, documents: documents, others: chat.variables)
        }
        let markup = ImageMarkup(
            marker: encoder.marker, token: encoder.imageToken, texts: images.map(\.plan.text))
        return try text.promptIDs(
            forChat: chat.messages, images: markup, tools: tools, documents: documents,
            others: chat.variables)
    }

    /// The memory that the embeddings of a prompt's images take.
    func embeddingByteCount(of prompt: TokenPrompt) -> Int {
        4 * (vision?.encoder.outputWidth ?? 0) * prompt.imageTokenCount
    }

    /// Finds the positions of each image's tokens in a prompt. Throws if the prompt leaves no room
    /// for a response, so that no time is spent on encoding its images.
    func imagePositions(in prompt: TokenPrompt) throws(RequestError) -> [[Int]] {
        var limit = traits.contextLength
        if case .all = localLayers { limit = min(text.shape.contextLength, Limits.positionCount) }
        guard prompt.ids.count < limit else {
            throw .invalid(
                .contextLengthExceeded(
                    tokenCount: prompt.ids.count, limit: limit,
                    imageTokenCount: prompt.imageTokenCount))
        }
        let token = vision?.encoder.imageToken ?? ""
        let ids = text.tokenizer.encode(token, addSpecial: false, parseSpecial: true)
        var rest = prompt.ids.indices.filter { prompt.ids[$0] == ids.first }[...]
        guard ids.count == 1, rest.count == prompt.imageTokenCount else {
            throw .unusable(
                "The tokenizer of \(traits.name) does not match its vision encoder's image token "
                    + "\(token). Import the model again.")
        }
        return prompt.images.map { image in
            defer { rest = rest.dropFirst(image.plan.tokenCount) }
            return Array(rest.prefix(image.plan.tokenCount))
        }
    }
}

extension TokenPrompt {
    var imageTokenCount: Int { images.reduce(0) { $0 + $1.plan.tokenCount } }
}
