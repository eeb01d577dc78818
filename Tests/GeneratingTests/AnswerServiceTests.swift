import Chats
import Foundation
import Generating
import Identity
import MeshNode
import MeshSession
import Platform
import Primitives
import Store
import Synchronization
import Tensors
import TestFigures
import TestProcesses
import Testing
import TextGeneration
import Tokenizers
import Transformers
import Wire

/// Tests a service that runs the built-in model without a mesh.
@Suite struct AnswerServiceTests {
    @Test(.slow) func manyAnswersAtOnceAreThoseOfOneAlone() throws {
        let fixture = try ServiceFixture()
        defer { fixture.finish() }
        let questions = (0..<24).map { "Tell me about the number \($0)." }
        let asked = try questions.enumerated().map { number, question in
            try fixture.ask(question, seed: UInt64(number), tokenCount: 40)
        }
        for (number, question) in questions.enumerated() {
            let expected = try fixture.expectedText(question, seed: UInt64(number), tokenCount: 40)
            #expect(try asked[number].wait().text == expected)
        }
    }

    @Test func severalAnswersToOnePromptHaveSeedsThatFollowEachOther() throws {
        let fixture = try ServiceFixture()
        defer { fixture.finish() }
        let answers = try fixture.ask("Hello!", seed: 5, tokenCount: 30, answerCount: 3).wait()
        for number in 0..<3 {
            let expected = try fixture.expectedText(
                "Hello!", seed: 5 + UInt64(number), tokenCount: 30)
            #expect(answers.texts[number] == expected)
        }
    }

    @Test func anAnswerNamesTheStopStringThatEndedIt() throws {
        let fixture = try ServiceFixture()
        defer { fixture.finish() }
        let whole = try fixture.ask("Who are you?", seed: 1, tokenCount: 40).wait().text
        let word = try #require(whole.split(separator: " ").dropFirst(2).first)
        let events = try fixture.ask(
            "Who are you?", seed: 1, tokenCount: 40, stopStrings: ["never said", String(word)]
        ).wait()
        #expect(events.stopString == String(word))
        #expect(whole.hasPrefix(events.text) && !events.text.contains(word))
    }

    @Test(.slow) func `who wants many answers at once leaves a place for others`() throws {
        let fixture = try ServiceFixture()
        defer { fixture.finish() }
        let many = try fixture.ask("Tell me a story.", seed: 1, tokenCount: 60, answerCount: 128)
        try many.waitForText()
        _ = try fixture.ask("Hi", seed: 1, tokenCount: 3).wait()
        // At the back of the queue, the request would have waited for most of the others.
        #expect(many.endedCount < Limits.entryRequestCount)
        fixture.service.cancel(many.id)
    }

    @Test func anUnknownModelIsNotFound() throws {
        let fixture = try ServiceFixture()
        defer { fixture.finish() }
        let error = try fixture.ask("Hi", seed: 1, tokenCount: 3, model: "gpt-unknown").failure()
        guard case .unknownModel("gpt-unknown", _, _) = error else {
            Issue.record("not the error for an unknown model: \(String(describing: error))")
            return
        }
    }

    @Test(.slow) func whoIsCancelledHearsNoEnd() throws {
        let fixture = try ServiceFixture()
        defer { fixture.finish() }
        // Concurrent requests keep this one running long enough.
        let asked = try (0..<16).map { try fixture.askEndlessly("Count.", seed: $0) }
        let long = asked[0]
        try long.waitForText()
        fixture.service.cancel(long.id)
        for other in asked.dropFirst() { _ = try other.wait() }
        #expect(!long.hasEnded)
    }
}

/// A service with a data directory that contains the built-in model.
final class ServiceFixture {
    let directory: String
    let store: ModelStore
    let keys: NodeKeys
    let service: AnswerService
    private var askedCount: UInt64 = 0

    init() throws {
        let name = SystemEntropy.bytes(8).map { String($0, radix: 16) }.joined()
        directory = "/tmp/bored-service-\(name)"
        let data = try DataDirectory(directory)
        store = ModelStore(in: data)
        keys = try data.keys()
        try EmbeddedModel.add(to: store, keys: keys)
        service = try AnswerService(AnswerSettings(ClientSettings(alone: store)))
    }

    func finish() {
        service.finish()
        try? FileManager.default.removeItem(atPath: directory)
    }

    func ask(
        _ text: String, seed: UInt64, tokenCount: Int, answerCount: Int = 1, model: String = "",
        stopStrings: [String] = []
    ) throws -> Asked {
        let sampling = try SamplingSettings(temperature: 0.7, topP: 0.9, seed: seed)
        let chat = Chat(messages: [ChatMessage(role: "user", content: text).json])
        var request = AnswerRequest(model: model, prompts: [.chat(chat)], sampling: sampling)
        request.maximumTokenCount = tokenCount
        request.answerCount = answerCount
        request.stopStrings = stopStrings
        return ask(request)
    }

    /// Requests a response that runs until the context is full.
    func askEndlessly(_ text: String, seed: UInt64) throws -> Asked {
        let model = try TokenizerModel(try EmbeddedModel.checkpoint())
        let biases = model.eosIDs.map { SamplingSettings.Bias(id: $0, value: -100) }
        let sampling = try SamplingSettings(temperature: 1, biases: biases, seed: seed)
        return ask(AnswerRequest(model: "", prompts: [.text(text)], sampling: sampling))
    }

    private func ask(_ request: AnswerRequest) -> Asked {
        askedCount += 1
        let asked = Asked(id: ClientRequestID(number: askedCount))
        service.ask(request, id: asked.id) { asked.take($0) }
        return asked
    }

    /// The reference output, computed in one process without a node.
    func expectedText(_ text: String, seed: UInt64, tokenCount: Int) throws -> String {
        let stored = try #require(store.models(matching: EmbeddedModel.name).first)
        let model = try TextModel(stored.manifest, store: store)
        let sampling = try SamplingSettings(temperature: 0.7, topP: 0.9, seed: seed)
        let settings = GenerationSettings(
            sampling: sampling, maximumTokenCount: tokenCount, stopIDs: model.stopIDs)
        return try LocalGeneration.run(
            model, try LocalGeneration.load(model, store: store),
            promptIDs: try model.promptIDs(for: text, isRaw: false), settings: settings,
            kernels: Kernels(level: .detected), pool: SerialFor(), onText: { _ in }
        ).text
    }
}

/// Collects the events of a request.
final class Asked: Sendable {
    /// The events of a request, accumulated.
    struct Events {
        var texts: [Int: String] = [:]
        var endedCount = 0
        var answerCount = 0
        var failure: RequestError?
        var stopString: String?
        var text: String { texts[0] ?? "" }
    }

    private let events = Mutex(Events())
    let id: ClientRequestID

    init(id: ClientRequestID) { self.id = id }

    func take(_ event: AnswerUpdate<RequestError>) {
        events.withLock { events in
            switch event {
            case .began: events.answerCount += 1
            case .text(let answer, let text, _): events.texts[answer, default: ""] += text
            case .ended(_, let end):
                events.endedCount += 1
                if case .stopString(let text) = end.reason { events.stopString = text }
            case .failed(let error): events.failure = error
            case .prompt, .repaired, .chain, .notice, .encoding, .reading: break
            }
        }
    }

    var endedCount: Int { events.withLock { $0.endedCount } }
    var hasEnded: Bool { endedCount > 0 }

    func waitForText() throws { try wait { !$0.texts.isEmpty } }

    func wait() throws -> Events {
        try wait { $0.failure != nil || ($0.answerCount > 0 && $0.endedCount == $0.answerCount) }
        let events = events.withLock { $0 }
        if let failure = events.failure { throw failure }
        return events
    }

    func failure() throws -> RequestError? {
        try wait { $0.failure != nil || $0.endedCount > 0 }
        return events.withLock { $0.failure }
    }

    private func wait(_ isDone: (Events) -> Bool) throws {
        try eventually(within: .seconds(60)) { events.withLock { isDone($0) } }
    }
}
