import Chats
import Images
import Primitives
import TextGeneration
import Tokenizers
import Transformers
import Vision
import Wire

/// An image in a prompt, and how the model's vision encoder will resize it and cut it into tiles.
struct PlannedImage: Sendable {
    let image: ChatImage
    let plan: ImagePlan
    /// The limit from which the plan follows.
    let tokenLimit: Int?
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
        var limit = [tokenLimit, image.tokenLimit].compactMap { $0 }.min()
        var plan = encoder.plan(for: image.file.size, tokenLimit: limit)
        if let stageTokenLimit, plan.tokenCount > stageTokenLimit {
            limit = stageTokenLimit
            plan = encoder.plan(for: image.file.size, tokenLimit: limit)
        }
        return PlannedImage(image: image, plan: plan, tokenLimit: limit)
    }
}

extension OpenedModel {
    /// Decides how each image of a chat is resized, which needs only its file's headers.
    func planned(_ chat: Chat) -> [PlannedImage] {
        vision.map { chat.shownImages.map($0.planned) } ?? []
    }

    /// How a prompt spells its images, or nil if it has none.
    func markup(of images: [PlannedImage]) -> ImageMarkup? {
        guard let encoder = vision?.encoder, !images.isEmpty else { return nil }
        return ImageMarkup(
            marker: encoder.marker, token: encoder.imageToken, texts: images.map(\.plan.text),
            spelling: encoder.spelling)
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
