public import Images
public import JSON
public import Primitives

extension Chat {
    /// Appends a user message to a chat. Its images come before its text, as models expect.
    public mutating func ask(_ text: String, about attached: [ChatImage]) {
        let parts = attached.indices.map { MessageContent.Part.image(index: images.count + $0) }
        messages.append(.message("user", MessageContent(parts + [.text(text)])))
        images += attached
    }

    /// The images that a chat's messages contain, in their order in the prompt.
    public var shownImages: [ChatImage] { images.isEmpty ? [] : messages.flatMap(images(in:)) }

    func images(in message: JSONValue) -> [ChatImage] {
        (message["content"]?.array ?? []).compactMap(image(in:))
    }

    /// The image that a content part refers to, if any.
    public func image(in part: JSONValue) -> ChatImage? {
        guard part["type"]?.string == "image", let index = part["index"]?.integer,
            images.indices.contains(index)
        else { return nil }
        return images[index]
    }

    /// Replaces some of a chat's optional images with a sentence that says why they can't be used.
    ///
    /// - Parameter problem: Gets each optional image in order, and returns nil to keep it.
    private mutating func leaveOutImages(_ problem: (ChatImage) -> String?) {
        messages = messages.map { message in
            guard !images(in: message).isEmpty else { return message }
            let parts = MessageContent(of: message).parts.map { part in
                guard case .image(let index) = part, images[index].isOptional else { return part }
                return problem(images[index]).map(MessageContent.Part.unusableImage) ?? part
            }
            return message.with("content", MessageContent(parts).json)
        }
    }

    /// A chat without its oldest optional images, if it has more than the limit. They go many at a
    /// time, so that the next turns keep their cached prefix.
    var withinImageLimit: Chat {
        let (excess, step) = (shownImages.count - Limits.imageCount, Limits.imageCount / 4)
        guard excess > 0 else { return self }
        var (chat, count) = (self, (excess + step - 1) / step * step)
        chat.leaveOutImages { _ in
            count -= 1
            return count >= 0 ? "The chat has too many images." : nil
        }
        return chat
    }

    fileprivate func without(_ damaged: [Digest: ImageError]) -> Chat {
        var chat = self
        chat.leaveOutImages { damaged[$0.digest]?.description }
        return chat
    }

    /// A chat's messages with a note in place of each optional image that a model can't see.
    func messagesWithNotes(for model: ModelTraits) -> [JSONValue] {
        messages.map { message in
            guard message["content"]?.array != nil, case let content = MessageContent(of: message),
                content.hasImages
            else { return message }
            let parts = content.parts.map { part in
                switch part {
                case .text: MessageContent([part])
                case _ where !model.acceptsImages: MessageContent(ToolOutput.imageNote)
                case .image: MessageContent([part])
                case .unusableImage(let problem):
                    MessageContent("[An image was left out here. \(problem)]")
                }
            }
            return message.with("content", parts.lines.json)
        }
    }
}

extension AnswerRequest {
    /// The images in an API request's chat.
    public var images: [ChatImage] {
        guard case .chat(let chat) = prompts.first else { return [] }
        return chat.shownImages
    }

    /// Whether a request has an image that a text-only model must refuse.
    public var needsVision: Bool { images.contains { !$0.isOptional } }

    /// Replaces the optional images that could not be decoded with notes.
    public mutating func leaveOut(damagedImages: [Digest: ImageError]) {
        guard !damagedImages.isEmpty, case .chat(let chat) = prompts.first else { return }
        prompts = [.chat(chat.without(damagedImages))]
    }
}
