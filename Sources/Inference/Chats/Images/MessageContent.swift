public import JSON

/// The text and images of a chat message, in order.
///
/// As JSON it is a string if it has no image, and otherwise the list of typed parts that chat
/// templates expect. An image's part has its index in `Chat.images`.
public struct MessageContent: Hashable, Sendable {
    public enum Part: Hashable, Sendable {
        case text(String)
        case image(index: Int)
        /// An image that no model could see, and the sentence that says why.
        case unusableImage(String)

        public var text: String? { if case .text(let text) = self { text } else { nil } }
    }

    /// The parts of a chat message. No text among them is empty.
    public let parts: [Part]

    public init(_ parts: [Part]) { self.parts = parts.filter { $0.text?.isEmpty != true } }
    public init(_ text: String) { self.init([.text(text)]) }

    /// Reads the `content` field of a message in the form that chat templates expect.
    init(of message: JSONValue) {
        let content = message["content"] ?? .null
        self.init(
            (content.array ?? [content]).map { part in
                guard part["type"]?.string == "image" else {
                    return .text(part.string ?? part["text"]?.string ?? "")
                }
                return part["index"]?.integer.map(Part.image)
                    ?? .unusableImage(part["problem"]?.string ?? "It has no data.")
            })
    }

    public var isEmpty: Bool { parts.isEmpty }
    public var hasImages: Bool { parts.contains { $0.text == nil } }

    public var json: JSONValue {
        guard hasImages else { return .string(parts.compactMap(\.text).joined()) }
        var (list, text): ([JSONValue], String) = ([], "")
        func endText() {
            guard !text.isEmpty else { return }
            list.append(.members(["type": .string("text"), "text": .string(text)]))
            text = ""
        }
        for part in parts {
            if part.text == nil { endText() }
            switch part {
            case .text(let more): text += more
            case .image(let index):
                list.append(.members(["type": .string("image"), "index": .integer(Int64(index))]))
            case .unusableImage(let problem):
                list.append(.members(["type": .string("image"), "problem": .string(problem)]))
            }
        }
        endText()
        return .array(list)
    }
}

extension [MessageContent] {
    /// Concatenates the contents of chat messages, with a separator between each two.
    public func merged(with separator: String) -> MessageContent {
        MessageContent(map(\.parts).joined(separator: [.text(separator)]).map { $0 })
    }

    /// Concatenates the fragments of one chat message, with a line break between texts. Chat
    /// templates put their own separators around an image.
    public var lines: MessageContent {
        var parts: [MessageContent.Part] = []
        for (index, content) in enumerated() {
            let neighbors = [parts.last, content.parts.first].compactMap { $0 }
            if index > 0, neighbors.allSatisfy({ $0.text != nil }) { parts.append(.text("\n")) }
            parts += content.parts
        }
        return MessageContent(parts)
    }
}
