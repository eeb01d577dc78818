import Datasets
import Foundation
import Primitives
import Tables
import Testing
import Training

/// Tests the formats of records, and the records that can't be used.
struct FormatTests {
    static let plain = chatML("Hi", "Yes")
    static let brief = chatML("Hi", "Yes", system: "Be brief")
    static let records: [(DatasetFormat, String, String)] = [
        (.chat, chat("Hi", "Yes"), plain),
        (
            .chat, #"[{"role": "user", "content": "Hi"}, {"role": "assistant", "content": "Yes"}]"#,
            plain
        ),
        (
            .chat,
            """
            {"messages": [{"role": "developer", "content": "Be brief", "name": null},
              {"role": "user", "content": [{"type": "text", "text": "H"}, {"text": "i"}]},
              {"role": "assistant", "content": "Yes", "tool_calls": [], "weight": null}],
             "tools": null, "images": []}
            """, chatML("H\ni", "Yes", system: "Be brief")
        ),
        (
            .sharegpt,
            """
            {"system": "Be brief", "tools": "", "conversations": [{"from": "human", "value": "Hi"},
              {"from": "GPT ", "value": "Yes"}]}
            """, brief
        ),
        (.alpaca, #"{"instruction": "Hi", "input": "", "output": "Yes", "text": "Hi Yes"}"#, plain),
        (.alpaca, #"{"instruction": "Hi", "input": NaN, "output": 42}"#, chatML("Hi", "42")),
        (
            .alpaca, #"{"instruction": "Hi", "context": "you", "response": "Yes"}"#,
            chatML("Hi\n\nyou", "Yes")
        ),
        (
            .alpaca, #"{"instruction": "Hi", "output": "Yes", "history": [["a", "b"]]}"#,
            chatML("a", "b") + "\n" + plain
        ),
        (.completion, #"{"prompt": "Hi", "completion": "Yes"}"#, plain),
        (
            .completion, #"{"question": "Hi", "context": "you", "answer": 1.5}"#,
            chatML("Hi\n\nyou", "1.5")
        ),
        (
            .text, #"{"text": "<|im_start|>user\nHi<|im_end|>\n"}"#,
            "<|im_start|>«user\nHi<|im_end|>\n»"
        ),
        (.completion, #"{"Question": "Hi", "Answer": "Yes", "system_prompt": "Be brief"}"#, brief),
        (
            .completion,
            """
            {"prompt": [{"role": "user", "content": "a"}, {"role": "assistant", "content": "b"},
              {"role": "user", "content": "Hi"}],
             "completion": [{"role": "assistant", "content": "Yes"}]}
            """, chatML("a", "b").filter { !"«»".contains($0) } + "\n" + plain
        ),
        (.text, #"{"text": "Hi there", "prompt": null}"#, "<s>«Hi there</s>»"),
    ]

    @Test func `each format is detected and read`() throws {
        let model = try TestModel()
        for (format, record, text) in Self.records {
            let dataset = try model.read(record)
            #expect(dataset.format == format, "\(record)")
            #expect(model.texts(dataset) == [text])
            #expect(dataset.badLines == [])
        }
    }

    @Test func `ShareGPT's and OpenAI's older tool calls equal the current ones`() throws {
        let model = try TestModel()
        let expected = try model.read(TemplateTests.toolChat).examples
        let others = [
            #"""
            {"tools": "[{\"name\": \"time\"}]",
             "conversations": [{"from": "human", "value": "When?"},
              {"from": "function_call",
               "value": "{\"name\": \"time\", \"arguments\": {\"zone\": 1}}"},
              {"from": "observation", "value": "noon"}, {"from": "gpt", "value": "At noon."}]}
            """#,
            #"""
            {"functions": [{"name": "time"}], "messages": [{"role": "user", "content": "When?"},
              {"role": "assistant",
               "function_call": {"name": "time", "arguments": "{\"zone\": 1}"}},
              {"role": "function", "content": "noon"},
              {"role": "assistant", "content": "At noon."}]}
            """#,
        ]
        for record in others { #expect(try model.read(record).examples == expected) }
    }

    @Test func `a record passes variables to the template`() throws {
        let model = try TestModel(
            source: "{{ tone }}{{ messages | map(attribute='content') | join }}")
        let record =
            #"{"prompt": "a", "completion": "b", "chat_template_kwargs": {"tone": "dry "}}"#
        #expect(try model.texts(of: record) == ["dry a«b</s>»"])
    }

    @Test func `a forced format overrides detection`() throws {
        let model = try TestModel()
        let record = #"{"instruction": "Hi", "output": "Yes", "text": "Other"}"#
        #expect(model.texts(try model.read(record, format: .text)) == ["<s>«Other</s>»"])
        #expect(model.texts(try model.read(record, format: .plain)) == ["<s>«\(record)</s>»"])
        let error = #expect(throws: DatasetError.self) { try model.read(record, format: .chat) }
        #expect(error?.description.contains("'messages' is missing") == true)
    }

    @Test func `notes name what is mixed, unused or ignored`() throws {
        let greeting = chat("Hi", "Yes").replacing(
            "[", with: #"[{"role": "assistant", "content": "Welcome"},"#)
        let lines = [
            #"{"question": "Hi", "source": "you", "answer": "Yes"}"#, chat("Hi", "Yes", "And?"),
            chat("Hi", "Yes", "Well?"), greeting,
        ]
        let dataset = try TestModel().read(lines.joined(separator: "\n"))
        #expect(dataset.format == .chat)
        #expect(dataset.examples.map(\.targets.count) == [1, 1, 1, 1])
        #expect(dataset.groups == [0, 1, 2, 3])
        #expect(
            dataset.notes == [
                "The file mixes formats: OpenAI chat (3), prompt and completion (1).",
                "Line 4: an assistant message before the user's first message is context, and is "
                    + "not learned.",
                "Line 2 and 1 more: the messages after the last response are not used.",
            ])
        #expect(dataset.omissions.phrases == ["1 unused column: 'source'"])
    }

    @Test func `content that would be dropped stops the run, unless the format is given`() throws {
        let (model, record) = (try TestModel(), #"{"text": "Hi", "label": 1}"#)
        #expect(model.refusal(of: record.utf8).contains("'label' looks like content"))
        #expect(try model.read(record, format: .text).examples.count == 1)
        for record in [
            #"{"text": "Hi", "sentiment": "good"}"#,
            #"{"question": "Hi", "A": "cat", "B": "dog", "answer": "B"}"#,
            #"{"Question": "Hi", "Complex_CoT": "Hm", "Response": "Yes"}"#,
        ] { #expect(model.refusal(of: record.utf8).contains("looks like content")) }
    }

    @Test func `the nulls with which a table pads tools and calls are not learned`() throws {
        let model = try TestModel(
            source: "{{ tools | tojson }}{% for m in messages %}{{ m | tojson }}{% endfor %}")
        func record(_ padding: String) -> String {
            """
            {"tools": [{"name": "f",
               "parameters": {"properties": {\(padding)"a": {"type": "null"}}}}],
             "messages": [{"role": "user", "content": "Hi"}, {"role": "assistant",
               "function_call": {"name": "f", "arguments": {\(padding)"a": null}}}]}
            """
        }
        let texts = try model.texts(of: record(#""b": null, "#))
        #expect(try texts == model.texts(of: record("")))
        #expect(texts.joined().contains(#"\"a\": null"#), "\(texts)")
    }

    @Test func `lists of messages in CSV cells are not learned as text`() throws {
        let model = try TestModel()
        let cells = ["user": "Hi", "assistant": "Yes"].sorted { $0.key > $1.key }.map {
            #""[{""role"": ""\#($0.key)"", ""content"": ""\#($0.value)""}]""#
        }
        let table = "prompt,completion\n" + cells.joined(separator: ",")
        #expect(try model.texts(of: table) == model.texts(of: chat("Hi", "Yes")))
        #expect(model.refusal(of: table.replacing("\"\"", with: "'").utf8).contains("a list of"))
    }

    @Test func `reasoning that the template drops is learned as it is generated`() throws {
        let model = try TestModel(
            source:
                "{% for m in messages %}<|im_start|>{{ m.content.split('</think>')[-1] }}<|im_end|>"
                + "{% endfor %}{% if add_generation_prompt %}<|im_start|><think>\n{% endif %}")
        #expect(
            try model.texts(of: chat("Hi", "<think>\nHm\n</think>\n\nYes")) == [
                "<|im_start|>Hi<|im_end|><|im_start|><think>\n«Hm\n</think>\n\nYes<|im_end|>»"
            ])
    }

    static func reply(_ members: String) -> String {
        #"{"messages": [{"role": "user", "content": "Hi"}, {\#(members)}]}"#
    }

    static let badRecords = [
        (#"{"messages": "Hi"}"#, "'messages' is a string."),
        (#"{"messages": []}"#, "no response to learn"),
        (chat("Hi"), "no response to learn"),
        (chat("Hi", " "), "Message 2 of 'messages' is an empty response."),
        (reply(#""role": "assistant", "content": "a", "weight": 0"#), "no response to learn"),
        (reply(#""role": "assistant", "content": "a", "weight": 0.5"#), "other than 0 or 1"),
        (reply(#""role": "assistant", "content": null"#), "has no content"),
        (reply(#""role": "assistant", "content": {"a": 1}"#), "content that is not text"),
        (reply(#""role": "assis\u001btant", "content": "a""#), "unknown role 'assis tant'"),
        (
            reply(#""role": "gpt", "content": "a", "weight": 0}, {"role": "gpt", "content": "b""#),
            "two consecutive"
        ),
        (reply(#""content": "a""#), "has no role"),
        (reply(#""role": "user", "content": [{"type": "image_url"}]"#), "has an image"),
        (reply(#""role": "user", "content": [{"type": "tool_use"}]"#), "of type 'tool_use'"),
        (
            reply(#""role": "assistant", "function_call": {"name": "f", "arguments": "{"}"#),
            "tool call"
        ),
        (#"{"prompt": "a", "completion": "b", "tools": [{}]}"#, "not a list of functions"),
        (#"{"prompt": "a", "completion": "b", "image": "cat.png"}"#, "has an image"),
        (#"{"prompt": "a", "chosen": "b", "rejected": "c"}"#, "preference data"),
        (#"{"prompt": "a", "completion": "b", "label": false}"#, "preference data"),
        (#"{"prompt": "a", "completion": "b", "kto_tag": false}"#, "preference data"),
        (#"{"prompt": "<|im_start|>user", "completion": "b"}"#, "already has a chat template"),
        (#"{"prompt": "a"}"#, "'completion' is missing or empty."),
        (#"{"prompt": "a", "completion": {"b": 1}}"#, "'completion' is an object."),
        (#"{"instruction": "a", "output": null, "text": "a"}"#, "'output' is missing or empty."),
        (#"{"instruction": "a", "output": "b", "history": ["c"]}"#, "not a list of pairs"),
        (#"{"text": ""}"#, "'text' is missing or empty."),
        (#"{"title": "a", "body": "b"}"#, "'title', 'body' match no known format"),
        (#"{"data": [{"text": "a"}]}"#, "nested in 'data'"),
        ("{}", "The example is empty."),
        ("null", "The example is null."),
        ("// a comment", "'// a comment' is not a JSON object"),
        ("{'text': 'a'}", "column 2: it is in Python's notation"),
        (#"{"text": None}"#, "Python's notation"),
        (#"{"text": “a”}"#, "curly quotes"),
        (#"{"text": "a",}"#, "trailing comma"),
        (#"{"text": "a \ud83d"}"#, "half of a character"),
        (#"{"text": "say "a" now"}"#, "column 16: expected ',' or '}', found 'a'"),
        (#"{"text": "C:\dir"}"#, "a valid JSON escape"),
        (#"{"text": "cut of"#, "it ends too early"),
        (#"{"messages": [{"role": "user", "content": "Hi"},"#, "it ends too early"),
        (String(repeating: "[", count: 100), "levels of nesting"),
    ]

    @Test func `a bad line is named with its cause, and its neighbors are kept`() throws {
        let model = try TestModel()
        for (record, cause) in Self.badRecords {
            let dataset = try model.read(
                [chat("a", "b"), "", record, chat("c", "d")].joined(separator: "\n"))
            #expect(dataset.lines == [1, 4], "\(record)")
            #expect(dataset.badLines.map(\.line) == [3], "\(record)")
            #expect(dataset.badLines.first?.cause.contains(cause) == true, "\(dataset.badLines)")
        }
    }

    @Test func `only the first bad lines are described, and all are counted`() throws {
        let file = String(repeating: "{\"messages\": [\n", count: 500) + chat("a", "b")
        let dataset = try TestModel().read(file)
        #expect(dataset.badLineCount == 500)
        #expect(dataset.badLines.map(\.line) == Array(1...Limits.describedBadLineCount))
        #expect(dataset.lines == [501])
    }

    @Test func `a chat with too many messages is refused`() throws {
        let record = chat(Array(repeating: "a", count: Limits.datasetMessageCount + 2))
        #expect(try TestModel().refusal(of: record.utf8).contains("more than 10000 messages"))
    }
}
