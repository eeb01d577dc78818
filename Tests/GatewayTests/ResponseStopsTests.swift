import Chats
import Gateway
import Testing

/// Tests that stop strings apply to a response but not to its reasoning.
@Suite struct `stop strings of a chat` {
    @Test(arguments: [
        (
            TestTemplate.qwen35, "<think>\n", "One: two.\n</think>\n\nA: b",
            "One: two.\n</think>\n\nA"
        ),
        (TestTemplate.qwen35, "", "<think>One: two.</think>A: b", "<think>One: two.</think>A"),
        (TestTemplate.qwen35, "", "A: b", "A"), (TestTemplate.hermes, "", "A: b", "A"),
        (
            TestTemplate.gptOSS, "",
            "<|channel|>analysis<|message|>a: b<|end|><|channel|>final<|message|>A: b",
            "<|channel|>analysis<|message|>a: b<|end|><|channel|>final<|message|>A"
        ),
    ])
    func `end what the model says, not what it thinks`(
        template: String, promptEnd: String, answer: String, shown: String
    ) {
        for length in [1, 3, answer.count] {
            var stops = ResponseStops([":", "\n\n"], chatTemplate: template, promptEnd: promptEnd)
            var text = ""
            var rest = answer[...]
            while !rest.isEmpty, stops.found == nil {
                text += stops.append(String(rest.prefix(length)))
                rest = rest.dropFirst(length)
            }
            text += stops.finish()
            #expect(text == shown)
            #expect(stops.found == ":")
        }
    }
}
