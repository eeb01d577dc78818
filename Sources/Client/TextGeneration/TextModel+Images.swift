public import JSON
public import Templates
import Tokenizers

/// How the images of a chat are spelled in a model's prompt.
public struct ImageMarkup: Sendable {
    /// The text that a model's chat template writes for an image.
    public var marker: String
    /// The text of the token whose embedding the vision encoder's output replaces.
    public var token: String
    /// For each image of a chat, in order, the text that takes the place of the template's marker.
    public var texts: [String]
    /// The marker with any tokens that belong around it, for templates that know no images.
    public var spelling: String

    public init(marker: String, token: String, texts: [String], spelling: String? = nil) {
        self.spelling = spelling ?? marker
        self.marker = marker
        self.token = token
        self.texts = texts
    }
}

extension TextModel {
    /// Tokenizes a chat whose messages have content parts of type `image`. Throws if the chat
    /// template can't be made to render each of them once.
    public func promptIDs(
        forChat messages: [JSONValue], images: ImageMarkup, tools: JSONValue = .null,
        documents: JSONValue = .null, others: JSONObject = JSONObject()
    ) throws(TemplateError) -> [Int] {
        let mark = Self.mark(for: messages)
        let messages = messages.map { message in
            images.escaping(
                message.replacingStrings { tokenizer.separated($0, by: mark) }, with: mark)
        }
        let (tools, documents) = (
            images.escaping(tools, with: mark), images.escaping(documents, with: mark)
        )
        let others = images.escaping(.object(others), with: mark).object ?? others
        func pieces(_ messages: [JSONValue]) throws(TemplateError) -> [String] {
            try render(messages, tools: tools, documents: documents, others: others)
                .pieces(between: images.marker)
        }
        var texts = (try? pieces(messages)) ?? []
        // Many templates drop or reject the images of tools, and some know no content parts.
        for keepsUsersParts in [true, false] where texts.count != images.texts.count + 1 {
            let spelling = spelling(of: images)
            let spelled = messages.map { message in
                keepsUsersParts && message["role"]?.string == "user"
                    ? message : message.spellingImages(as: spelling)
            }
            texts = keepsUsersParts ? (try? pieces(spelled)) ?? [] : try pieces(spelled)
        }
        guard texts.count == images.texts.count + 1 else {
            throw .failed(
                "it shows \(texts.count - 1) images instead of \(images.texts.count); send them "
                    + "in user messages")
        }
        let text = zip(texts, images.texts + [""]).map { $0 + $1 }.joined()
        return try encode(text, addSpecial: template == nil, parseSpecial: true, without: mark)
    }

    /// What the chat template writes for an image between two texts of a user message. Some models
    /// put further tokens around the image's marker.
    private func spelling(of images: ImageMarkup) -> String {
        let (probe, image) = (JSONValue.textPart(ChatTemplate.probe), JSONValue.part("image"))
        let message = ChatMessage(role: "user", content: "").json
        let text = try? template?.render([message.withContent(.array([probe, image, probe]))])
        let pieces = text?.pieces(between: ChatTemplate.probe) ?? []
        return pieces.count == 3 && pieces[1].pieces(between: images.marker).count == 2
            ? pieces[1] : images.spelling
    }
}

extension ChatTemplate {
    /// A text that occurs in no chat template, to find out where a template puts a message.
    fileprivate static let probe = "a7c1probe"

    /// Whether a chat template renders a message's text only if that comes as a list of typed
    /// parts, as SmolVLM's does.
    var needsTypedParts: Bool {
        let message = ChatMessage(role: "user", content: Self.probe).json
        func shows(_ message: JSONValue) -> Bool {
            (try? render([message]))?.contains(Self.probe) ?? false
        }
        return !shows(message) && shows(message.withTypedParts)
    }
}

extension ImageMarkup {
    /// Inserts `mark` wherever a string or key of a JSON value spells an image's marker or token,
    /// so that it stays text even if the tokenizer does not treat that token as a control token.
    fileprivate func escaping(_ value: JSONValue, with mark: Unicode.Scalar) -> JSONValue {
        value.replacingStrings(includingKeys: true) { text in
            [marker, token].reduce(text) { text, word in
                var broken = word.unicodeScalars
                broken.insert(mark, at: broken.index(after: broken.startIndex))
                return text.pieces(between: word).joined(separator: String(broken))
            }
        }
    }
}

extension String {
    /// Splits a text at each occurrence of a word. It compares bytes, because a combining mark that
    /// follows the word would hide it from a comparison of characters.
    fileprivate func pieces(between word: String) -> [String] {
        let (bytes, word) = (Array(utf8), Array(word.utf8))
        var pieces: [String] = []
        var (start, index) = (0, 0)
        while let first = word.first, let found = bytes[index...].firstIndex(of: first) {
            index = found + 1
            guard bytes[found...].starts(with: word) else { continue }
            pieces.append(String(decoding: bytes[start..<found], as: UTF8.self))
            (start, index) = (found + word.count, found + word.count)
        }
        return pieces + [String(decoding: bytes[start...], as: UTF8.self)]
    }
}

extension JSONValue {
    /// A chat message whose content is a list of typed parts, even if it is only text.
    var withTypedParts: JSONValue {
        guard self["content"]?.array == nil else { return self }
        return withContent(.array([.textPart(self["content"]?.string ?? "")]))
    }

    /// A chat message whose content is one string, with the given text for each image.
    fileprivate func spellingImages(as spelling: String) -> JSONValue {
        guard let parts = self["content"]?.array else { return self }
        let texts = parts.map { $0["type"]?.string == "image" ? spelling : $0["text"]?.string }
        return withContent(.string(texts.compactMap { $0 }.joined()))
    }

    fileprivate func withContent(_ content: JSONValue) -> JSONValue {
        guard var message = object else { return self }
        message.set(content, for: "content")
        return .object(message)
    }

    fileprivate static func part(_ type: String, text: String? = nil) -> JSONValue {
        var part = JSONObject()
        part.add(.string(type), for: "type")
        if let text { part.add(.string(text), for: "text") }
        return .object(part)
    }

    fileprivate static func textPart(_ text: String) -> JSONValue { part("text", text: text) }
}
