import Chats
import Gateway
import Primitives

/// One attempt at a batch's request for text, which builds the response from generation events.
struct BatchAnswer {
    let item: BatchItem
    /// Whether the batch runs no other request beside it.
    let isAlone: Bool
    /// Whether a response ended early, for lack of KV cache or of quota.
    private(set) var isCutShort = false
    let answerCount: Int
    private(set) var authorship = Authorship()
    /// The tokens of the prompts that came from a prefix cache, which the response does not show.
    private(set) var cachedCount = 0
    private let answersPerPrompt: Int
    private let tokenLimit: Int
    private var writer: any AnswerWriter
    private var openCount: Int

    init(_ item: BatchItem, _ asked: AnswerRequest, _ writer: any AnswerWriter, isAlone: Bool) {
        (self.item, self.writer, self.isAlone) = (item, writer, isAlone)
        tokenLimit = asked.maximumTokenCount ?? .max
        answerCount = asked.prompts.count * asked.answerCount
        (openCount, answersPerPrompt) = (answerCount, asked.answerCount)
    }

    /// Handles an event. Returns the HTTP body once all responses are complete.
    mutating func add(_ event: AnswerEvent) -> String? {
        // A file must give the same responses in every run, whatever the failovers and cache hits.
        if case .repaired = event { return nil }
        var event = event
        if case .ended(let answer, var end) = event {
            openCount -= 1
            let isEarly = end.reason == .length && end.tokenCount < tokenLimit
            if end.isCutShort || isEarly && item.meter?.isExhausted == true { isCutShort = true }
            authorship.add(end.authorship)
            if answer % answersPerPrompt == 0 { cachedCount += end.cachedTokenCount }
            end.cachedTokenCount = 0
            event = .ended(answer: answer, end)
        }
        _ = writer.write(event)
        return openCount == 0 ? writer.finish() : nil
    }
}
