import Chats
import Gateway
import JSON
import Primitives
import Synchronization
import Testing

/// Tests the format of llama.cpp's `/infill`, and its limits on a completion.
@Suite struct InfillTests {
    private func call(_ fields: String) -> TestCall {
        TestCall("/infill", #"{"input_prefix":"a","input_suffix":"b",\#(fields)}"#)
    }

    @Test func `a client chooses fields by their paths`() throws {
        let chosen = call(#""response_fields":["content","timings/prompt_n",""]"#)
        #expect(
            try chosen.body(AnswerEvent.answer("x", "y"))
                == #"{"content":"xy","timings/prompt_n":7}"#)
    }

    @Test func `several completions are an array`() throws {
        let body = try call(#""n_cmpl":2"#).json([
            .began(), .began(1), .text(answer: 1, "y", []), .ended(1, .stopString(";")), .ended(),
        ])
        #expect(body.array?.map { $0["stop_type"]?.string } == ["eos", "word"])
        #expect(body.at("1.content")?.string == "y")
    }

    @Test func `a stream ends with a result that repeats no text`() throws {
        let chunks = try call(#""stream":true"#).body(AnswerEvent.answer("x", "y"))
            .split(separator: "\n\n").map { try JSONValue(parsing: Array($0.utf8.dropFirst(6))) }
        #expect(chunks.map { $0["content"]?.string } == ["x", "y", ""])
        #expect(chunks.map { $0["stop"]?.bool } == [false, false, true])
    }

    @Test(arguments: [
        ("input_extra", "[{}]"), ("prompt", "[1]"), ("n_predict", "-3"), ("n_cmpl", "0"),
        ("lora", "[{}]"), ("n_probs", "2"), ("t_max_predict_ms", "9000000000000000000"),
    ])
    func `a wrong field is named`(name: String, value: String) throws {
        #expect(try call(#""\#(name)":\#(value)"#).error().parameter?.hasPrefix(name) == true)
    }

    @Test(arguments: [
        (#""n_indent":2"#, "a\n  b\n\t\tc\n "), (#""t_max_predict_ms":1500"#, "a\n  b\n"),
        (#""n_indent":1,"stop":"c""#, "a\n  b\n\t\t"),
    ])
    func `a completion ends with its block or its time`(fields: String, text: String) throws {
        let request = try call(fields).request()
        guard case .infill(let infill) = request.prompts[0] else {
            throw TestFailure(text: "no gap")
        }
        let seconds = Atomic(0)
        var stops = InfillStops(infill, stopStrings: request.stopStrings) {
            Instant.origin + .seconds(seconds.add(1, ordering: .relaxed).newValue)
        }
        let shown = ["a\n ", " b", "\n\t\tc\n", " d\n  e"].map { stops.append($0) }.joined()
        #expect(shown + stops.finish() == text && stops.found != nil)
    }
}
