import Engine
import Pipelines
import Platform
import Primitives
import Synchronization
import Testing
import Transformers

@Suite struct `a chat beside a long prompt` {
    private let chat = request(1)
    private let prompt = request(2)

    /// Runs both, with the chat's next step arriving a round after its last, as over a network.
    /// Returns the chat's tokens before each of the prompt's steps.
    private func tokenCounts(from address: PeerAddress? = nil, chatEnd: Int = 200) throws -> [Int] {
        let stage = try Stage()
        try stage.engine.open(
            chat, model: stage.model, layers: stage.layers, hiddenSize: stage.shape.hiddenSize,
            positionLimit: 200, party: Party(chat.entry, at: address))
        try stage.open(prompt, positionLimit: 512)
        _ = try (stage.run(prompt, 0..<150), stage.run(prompt, 150..<300), stage.run(chat, 0..<8))
        for start in stride(from: 300, to: 450, by: 30) {
            stage.engine.submit(stage.step(prompt, start..<start + 30))
        }
        stage.clock.fades.withLock { $0 = true }
        var (counts, position, isDue) = ([0], 8, true)
        for _ in 0..<1_000 where counts.count <= 5 {
            let isSent = isDue && position < chatEnd
            if isSent { stage.engine.submit(stage.step(chat, position..<position + 1)) }
            // Time passes only in the rounds in which the prompt is expected to run.
            let isSlow = position == 8 || position % 8 == 0 && !isSent
            stage.clock.tick.withLock { $0 = isSlow ? .seconds(1) : .zero }
            let round = stage.engine.runRound { result in
                guard case .computed(let step, _?, _) = result else { return }
                guard step.request == chat else { return counts.append(0) }
                position += 1
                counts[counts.count - 1] += 1
            }
            if case .wait(let until) = round, position == chatEnd { stage.clock.advance(to: until) }
            isDue = !isSent
        }
        return counts
    }

    @Test func `generates eight tokens between the prompt's batches`() throws {
        #expect(try tokenCounts().dropFirst(2) == [8, 8, 8, 0])
    }

    @Test func `does not hold the prompt up if it stalls, or is a stranger's`() throws {
        #expect(try tokenCounts(chatEnd: 12).dropFirst(2) == [0, 0, 0, 0])
        #expect(try tokenCounts(from: PeerAddress(8, 8, 8, 8, port: 1)).max() == 1)
    }
}
