/// The control tokens that delimit messages, for models such as gpt-oss that write reasoning, tool
/// calls and the final response as separate messages.
struct MessageMarks: Hashable, Sendable {
    /// The headers that a model writes before a reasoning message (`thoughts`) and before its final
    /// response (`answer`).
    var thoughts: String
    var answer: String
    var end: String
    /// The tokens that a model writes to start another message within one response.
    var next = "<|start|>assistant"
    /// The ways in which a header can begin, and the control tokens that can end it.
    var openings = ["<|channel|>", " to=", body]
    var closings = [body]

    /// The control token that separates a message's header from its body in a model's output.
    static let body = "<|message|>"

    /// The message delimiters of gpt-oss, whose headers name a channel: `analysis` or `final`.
    static let channels = MessageMarks(
        thoughts: "<|channel|>analysis<|message|>", answer: "<|channel|>final<|message|>",
        end: "<|end|>")
    /// The message delimiters of Muse models, whose headers name a recipient: `self` or `user`.
    static let recipients = MessageMarks(
        thoughts: " to=self<|message|>", answer: " to=user<|message|>", end: "<|eom|>")
    /// The message delimiters of Inkling, whose headers end with the type of their content.
    static let contents = MessageMarks(
        thoughts: "<|message_model|><|content_thinking|>",
        answer: "<|message_model|><|content_text|>", end: "<|end_message|>", next: "",
        openings: ["<|message_model|>"],
        closings: [
            "<|content_thinking|>", "<|content_text|>", ToolCallDelimiters.inkling.call.start,
        ])

    /// Returns the index after the first header in a model's output, or nil if it is incomplete.
    func endOfHeader(in output: ArraySlice<UInt8>) -> Int? {
        closings.compactMap { output.firstRange(of: Array($0.utf8))?.upperBound }.min()
    }

    /// Whether the message after a header is reasoning.
    static func beginsThoughts(_ header: String) -> Bool {
        ["<|channel|>analysis", "to=self<", "to=self ", "<|content_thinking|>"]
            .contains(where: header.contains)
    }
}
