import Chats
import Gateway
import JSON
import Testing

/// Tests the details of single tokens against the forms of vLLM's responses.
@Suite struct TokenDetailTests {
    private static func report(_ id: Int, rank: Int) -> TokenReport {
        func token(_ id: Int) -> TokenReport.Candidate {
            .init(id: id, bytes: [UInt8(96 + id)], logProbability: -Double(id))
        }
        var report = TokenReport(chosen: token(id), best: [token(1), token(2)])
        report.rank = rank
        return report
    }

    private static var events: [AnswerEvent] {
        var beginning = AnswerBeginning(model: .test(), promptTokenCount: 2, seed: 5)
        beginning.promptIDs = [9, 3]
        let first = TokenReport(chosen: .init(id: 9, bytes: [105], logProbability: nil), best: [])
        return [
            .began(answer: 0, beginning), .prompt(answer: 0, [first, report(3, rank: 3)]),
            .text(answer: 0, "a", [report(1, rank: 1)]),
            .text(answer: 0, "b", [report(2, rank: 2)]),
            .ended(),
        ]
    }

    private func call(isChat: Bool, _ members: String) -> TestCall {
        let start = isChat ? #""messages":[{"role":"user","content":"a"}]"# : #""prompt":"a""#
        return TestCall(
            isChat ? "/v1/chat/completions" : "/v1/completions", "{\(start),\(members)}")
    }

    @Test(arguments: [false, true]) func `a prompt has logprobs and IDs`(isChat: Bool) throws {
        let sent = call(isChat: isChat, #""prompt_logprobs":1,"return_token_ids":true"#)
        let body = try sent.json(Self.events)
        let holder = try #require(isChat ? body : body.at("choices.0"))
        let expected = """
            [null,{"3":{"logprob":-3.0,"rank":3,"decoded_token":"c"},
            "1":{"logprob":-1.0,"rank":1,"decoded_token":"a"}}]
            """
        #expect(try holder["prompt_logprobs"] == JSONValue(parsing: Array(expected.utf8)))
        #expect(holder["prompt_token_ids"]?.array?.map(\.integer) == [9, 3])
        #expect(body.at("choices.0.token_ids")?.array?.map(\.integer) == [1, 2])
        #expect(body.at("choices.0.logprobs") == .null)
    }

    @Test func `logprobs have their own number of alternatives, and can name IDs`() throws {
        let members = #""prompt_logprobs":2,"logprobs":0,"return_tokens_as_token_ids":true"#
        let logprobs = try call(isChat: false, members).json(Self.events).at("choices.0.logprobs")
        #expect(logprobs?["tokens"]?.array?.map(\.string) == ["token_id:1", "token_id:2"])
        #expect(logprobs?.at("top_logprobs.0")?.object?.keys == ["token_id:1"])
    }

    @Test(arguments: [false, true]) func `each chunk has its IDs and the usage so far`(isChat: Bool)
        throws
    {
        let members = """
            "stream":true,"return_token_ids":true,
            "stream_options":{"include_usage":true,"continuous_usage_stats":true}
            """
        let chunks = try call(isChat: isChat, members).chunks(Self.events)
        let ids = chunks.flatMap { $0.at("choices.0.token_ids")?.array ?? [] }
        #expect(ids.map(\.integer) == [1, 2])
        let prompts = chunks.map {
            $0.at(isChat ? "prompt_token_ids" : "choices.0.prompt_token_ids")
        }
        #expect(prompts[0]?.array?.count == 2 && prompts.dropFirst().allSatisfy { $0 == nil })
        let counts = chunks.map { $0.at("usage.completion_tokens")?.integer }
        #expect(counts == (isChat ? [0] : []) + [1, 2, 2, 2])
    }
}
