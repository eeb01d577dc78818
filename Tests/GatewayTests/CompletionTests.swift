import Chats
import Gateway
import JSON
import Testing

/// Tests OpenAI's text completions.
@Suite struct CompletionTests {
    private func call(_ fields: String) -> TestCall { TestCall("/v1/completions", "{\(fields)}") }

    private func report(_ text: String, _ value: Double?, best: String? = nil) -> TokenReport {
        TokenReport(
            chosen: .init(bytes: Array(text.utf8), logProbability: value),
            best: best.map { [.init(bytes: Array($0.utf8), logProbability: -0.25)] } ?? [])
    }

    @Test func promptsComeAsTextsOrTokens() throws {
        #expect(try call(#""prompt":"a""#).request().prompts == [.text("a")])
        #expect(try call(#""prompt":["a","b"]"#).request().prompts == [.text("a"), .text("b")])
        #expect(try call(#""prompt":[1,2]"#).request().prompts == [.tokens([1, 2])])
        #expect(
            try call(#""prompt":[[1],[2,3]]"#).request().prompts == [
                .tokens([1]), .tokens([2, 3]),
            ])
        #expect(try call(#""prompt":[1,"a",{}]"#).error().parameter == "prompt")
        #expect(try call(#""n":1"#).error().parameter == "prompt")
    }

    @Test func whatCannotBeDoneIsRefusedByName() throws {
        #expect(try call(#""prompt":[1],"suffix":"b""#).error().parameter == "suffix")
        #expect(try call(#""prompt":"a","best_of":3"#).error().parameter == "best_of")
        #expect(try call(#""prompt":["a","b"],"n":1000"#).error().parameter == "n")
    }

    @Test func severalPromptsHaveTheirAnswersInOrder() throws {
        let body = try call(#""prompt":["a","b"],"n":2"#).json(
            (0..<4).flatMap { index -> [AnswerEvent] in
                [.began(index), .text(answer: index, "\(index)", []), .ended(index)]
            })
        #expect((0..<4).map { body.at("choices.\($0).text")?.string } == ["0", "1", "2", "3"])
        #expect(body.at("usage.prompt_tokens")?.integer == 14)
        #expect(body.at("object")?.string == "text_completion")
    }

    /// Evaluation harnesses sum the logprobs of a prompt's last tokens, and check whether each
    /// token was the most likely one.
    @Test func anEchoHasTheLikelihoodOfEachTokenOfThePrompt() throws {
        let call = call(#""prompt":[5,6],"echo":true,"logprobs":1,"max_tokens":1"#)
        #expect(try call.request().wantsPromptLikelihoods)
        let body = try call.json([
            .began(), .prompt(answer: 0, [report("é", nil), report("b", -2, best: "c")]),
            .text(answer: 0, "d", [report("d", -0.25, best: "d")]),
            .ended(0, .length, tokenCount: 1),
        ])
        #expect(body.at("choices.0.text")?.string == "ébd")
        let likelihoods = try #require(body.at("choices.0.logprobs"))
        #expect(likelihoods.at("tokens")?.array == [.string("é"), .string("b"), .string("d")])
        #expect(likelihoods.at("token_logprobs")?.array?.map(\.number) == [nil, -2, -0.25])
        #expect(likelihoods.at("text_offset")?.array?.map(\.integer) == [0, 1, 2])
        #expect(likelihoods.at("top_logprobs.0") == .null)
        #expect(likelihoods.at("top_logprobs.1.c")?.number == -0.25)
        #expect(likelihoods.at("top_logprobs.1.b")?.number == -2)
    }

    @Test func anEchoAloneHasNoAnswer() throws {
        let call = call(#""prompt":"abc","echo":true,"max_tokens":0"#)
        #expect(try call.request().maximumTokenCount == 0)
        let body = try call.json(AnswerEvent.answer("d"))
        #expect(body.at("choices.0.text")?.string == "abc")
        #expect(body.at("usage.completion_tokens")?.integer == 0)
    }

    @Test func aStreamHasTheTextsAndTheReason() throws {
        let chunks = try call(#""prompt":"a","echo":true,"stream":true"#).chunks(
            AnswerEvent.answer("b", "c"))
        #expect(chunks.map { $0.at("choices.0.text")?.string } == ["a", "b", "c", ""])
        #expect(chunks.last?.at("choices.0.finish_reason")?.string == "stop")
    }
}
