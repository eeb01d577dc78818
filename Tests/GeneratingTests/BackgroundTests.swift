import Chats
import Generating
import Primitives
import Synchronization
import Testing
import Tokenizers
import Transformers

@Suite struct BackgroundTests {
    private final class Order: Sendable {
        /// The request of each piece of text.
        let numbers = Mutex<[UInt64]>([])
    }

    @Test func `a batch pauses for an interactive request, and its text stays the same`() throws {
        let (fixture, order, question) = (try ServiceFixture(), Order(), "Tell me a story.")
        defer { fixture.finish() }
        let requests = try (0...4).map { number in
            let chat = Chat(messages: [ChatMessage(role: "user", content: question).json])
            let sampling = try SamplingSettings(temperature: 0.7, topP: 0.9, seed: UInt64(number))
            var request = AnswerRequest(model: "", prompts: [.chat(chat)], sampling: sampling)
            (request.maximumTokenCount, request.isBackground) = (40, number > 0)
            return request
        }
        let (asked, service) = (
            (0...4).map { Asked(id: ClientRequestID(number: $0)) }, fixture.service
        )
        @Sendable func ask(_ number: Int) {
            service.ask(requests[number], id: asked[number].id) { event in
                asked[number].take(event)
                guard case .text = event else { return }
                let count = order.numbers.withLock {
                    $0.append(UInt64(number))
                    return $0.count
                }
                if count == 8 { ask(0) }
            }
        }
        (1...4).forEach(ask)
        for each in asked {
            let expected = try fixture.expectedText(question, seed: each.id.number, tokenCount: 40)
            #expect(try each.wait().text == expected)
        }
        let numbers = order.numbers.withLock { $0 }
        let rest = numbers.drop { $0 != 0 }.drop { $0 == 0 }
        #expect(numbers.contains(0) && !rest.contains(0), "\(numbers)")
    }
}
