import JSON

/// Finds the responses in a chat's tokens without rendering the chat again for each, which would
/// take quadratic time.
///
/// Messages can't contain control tokens, so the template alone decides which ones lie between two
/// responses. Once rendering has located a response, those after the same kinds of messages are
/// found by the same control tokens.
struct TurnFinder {
    /// The properties of a message that templates branch on.
    struct Shape: Hashable {
        private let role: String?
        private let callCount: Int
        private let isEmpty: Bool
        private let hasReasoning: Bool

        init(_ message: JSONValue) {
            let content = message["content"]?.string ?? ""
            role = message["role"]?.string
            callCount = message["tool_calls"]?.array?.count ?? 0
            isEmpty = content.isEmpty
            hasReasoning = message.given("reasoning_content") != nil || content.holds("think>")
        }
    }

    /// The tokens between two responses that don't depend on the messages' texts.
    private struct Gap {
        var controls: [Int]
        /// What follows the last control token, such as `assistant\n`.
        var header: ArraySlice<Int>
    }

    private let model: DatasetModel
    private let ids: ArraySlice<Int>
    private var gaps: [[Shape]: Gap] = [:]
    /// The end of the previous response, or nil if that is not among the tokens.
    private var cursor: Int?

    init(model: DatasetModel, ids: ArraySlice<Int>) {
        self.model = model
        self.ids = ids
    }

    /// The positions of the next response, or nil if only rendering can tell.
    ///
    /// - Parameter shape: The messages since the previous response, including the next one.
    mutating func next(_ shape: [Shape]) -> Range<Int>? {
        guard var start = cursor, let gap = gaps[shape] else { return nil }
        for control in gap.controls {
            guard let found = ids[start...].firstIndex(where: model.isControl),
                ids[found] == control
            else { return nil }
            start = found + 1
        }
        guard ids[start...].starts(with: gap.header) else { return nil }
        start += gap.header.count
        guard let end = ids[start...].firstIndex(where: model.isEnd), end > start else {
            return nil
        }
        cursor = end + 1
        return start..<end + 1
    }

    /// Records where rendering located the next response: nil if it is not among the tokens.
    mutating func learn(_ shape: [Shape], at target: Range<Int>?) {
        defer { cursor = target?.upperBound }
        guard let cursor, let target else { return }
        let between = ids[cursor..<target.lowerBound]
        guard let last = between.lastIndex(where: model.isControl) else { return }
        gaps[shape] = Gap(controls: between.filter(model.isControl), header: between[(last + 1)...])
    }
}
