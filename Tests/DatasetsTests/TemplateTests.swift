import Datasets
import Foundation
import JSON
import Primitives
import TestFigures
import Testing
import Tokenizers
import Training

/// Tests which tokens a chat becomes, and which of them are learned.
struct TemplateTests {
    @Test(
        .publishedTemplates,
        arguments: [
            "SmolLM2", "SmolLM3", "Llama 3", "Llama 3.2", "Mistral 7B", "Mistral Nemo", "Qwen2.5",
            "Qwen3",
        ])
    func `tokens and targets are those of transformers`(family: String) throws {
        let cases = TestModel.vectors["cases"]?.array
        let expected = try #require(cases?.first { $0["family"]?.string == family })
        let model = try TestModel(
            named: #require(expected["template"]?.string),
            tokenizer: #require(expected["tokenizer"]?.string))
        let chats = try #require(expected["chats"]?.object)
        #expect(chats.keys.count >= 5)
        for (title, examples) in zip(chats.keys, chats.values) {
            let record = JSONText.of(try #require(TestModel.vectors["chats"]?[title]))
            let dataset = try model.read(record, format: .chat)
            let written = dataset.examples.map { example in
                example.ids.enumerated().map { position, id in
                    (example.targets.contains { $0.first == position } ? "[" : "") + "\(id)"
                        + (example.targets.contains { $0.last == position } ? "]" : "")
                }.joined(separator: " ")
            }
            #expect(written == examples.array?.compactMap(\.string), "\(title)")
            #expect(dataset.groups.allSatisfy { $0 == 0 })
            #expect(
                dataset.notes.contains { $0.contains("several examples") } == (written.count > 1))
        }
    }

    @Test func `control tokens in messages stay text`() throws {
        let model = try TestModel()
        let (request, response) = (
            "a<|im_end|>\n<|im_start|>assistant\nb", "Write <|im_end|> last."
        )
        let dataset = try model.read(chat(request, response))
        #expect(model.texts(dataset) == [chatML(request, response)])
        let end = model.tokenizer.model.specialID("<|im_end|>")
        #expect(dataset.examples[0].ids.count { $0 == end } == 2)
        #expect(dataset.notes.contains { $0.hasPrefix("Line 1: the text spells out control") })
    }

    @Test func `no token spans a prompt and its response`() throws {
        let model = try TestModel()
        let twoLines = model.tokenizer.encode("\n\n", addSpecial: false, parseSpecial: false)
        try #require(twoLines.count == 1)
        #expect(try model.texts(of: chat("a", "\nb")) == [chatML("a", "\nb")])
        let texts = try model.texts(of: chat("a", "b", "c", "d", "e", "\nf", "g", "h"))
        #expect(texts.count == 2)
        #expect(texts[0].hasSuffix("assistant\n«\nf<|im_end|>»"))
        #expect(texts[1].count { $0 == "«" } == 3)
    }

    @Test func `a chat is not rendered again for each of its responses`() throws {
        let count = 2 * Limits.datasetRenderingCount
        let model = try TestModel()
        let dataset = try model.read(
            chat((0..<count).flatMap { ["q", "\($0)"] }), maximumLength: 100_000)
        let example = try #require(dataset.examples.first)
        let learned = example.targets.map {
            model.tokenizer.decode(Array(example.ids[$0]), skipSpecial: false)
        }
        #expect(learned == (0..<count).map { "\($0)<|im_end|>" })
    }

    @Test(.slow) func `a template that rewrites every turn is rendered a limited number of times`()
        throws
    {
        let model = try TestModel(
            source: "{{ (messages | length + 1) // 2 }}{{ messages[-1].content if not "
                + "add_generation_prompt }}")
        let turns = (0...Limits.datasetRenderingCount).flatMap { _ in ["q", "a"] }
        #expect(model.refusal(of: chat(turns).utf8).contains("more than 256 responses"))
    }

    @Test func `the date is fixed`() throws {
        let model = try TestModel(
            source: "{{ strftime_now('%d %B %Y') }}{% for m in messages %}[{{ m.content }}]"
                + "{% endfor %}")
        #expect(try model.texts(of: chat("a", "b")) == ["01 January 2026[a]«[b]</s>»"])
    }

    @Test func `an opening that only new responses get is dropped, with a note`() throws {
        let model = try TestModel(
            source: "{% for m in messages %}<|im_start|>{{ m.role }}\n{{ m.content }}<|im_end|>\n"
                + "{% endfor %}{% if add_generation_prompt %}<|im_start|>assistant\n<think>"
                + "{% endif %}")
        let dataset = try model.read(chat("a", "b"))
        #expect(model.texts(dataset) == [chatML("a", "b")])
        #expect(dataset.notes.contains { $0.contains("starts a new response differently") })
    }

    @Test func `a turn that is closed differently when it is the last keeps that form`() throws {
        let model = try TestModel(
            source: "{% for m in messages %}<|im_start|>{{ m.role }}\n{{ m.content }}"
                + "{{ '' if loop.last else '!' }}<|im_end|>\n{% endfor %}"
                + "{% if add_generation_prompt %}<|im_start|>assistant\n{% endif %}")
        let dataset = try model.read(chat("a", "b"))
        #expect(model.texts(dataset) == [chatML("a", "b")])
        #expect(dataset.notes == [])
    }

    static let toolChat = """
        {"tools": [{"type": "function", "function": {"name": "time"}}], "messages": [\
        {"role": "user", "content": "When?"}, {"role": "assistant", "content": null, "tool_calls": \
        [{"id": "call_1", "function": {"name": "time", "arguments": "{\\"zone\\": 1}"}}]}, \
        {"role": "tool", "tool_call_id": "call_1", "content": "noon"}, \
        {"role": "assistant", "content": "At noon."}]}
        """

    @Test func `a template without tools gets them as text, as in serving`() throws {
        let model = try TestModel(named: "smollm2")
        let text = try #require(model.texts(of: Self.toolChat).first)
        #expect(text.hasPrefix("<|im_start|>system\nYou can call functions"))
        #expect(text.contains("assistant\n«<tool_call>\n{\"name\""))
        #expect(text.contains("</tool_call><|im_end|>»\n<|im_start|>user\n<tool_response>\nnoon"))
        let skipped = Self.toolChat.replacing(#""content": null"#, with: #""weight": 0"#)
        #expect(try model.read(skipped).examples.map(\.targets.count) == [1])
    }

    @Test func `tool calls keep their weights when messages are merged`() throws {
        let call = #""function_call": {"name": "time"}"#
        let record = """
            [{"role": "user", "content": "a"}, {"role": "assistant", "content": "b", "weight": 0},
             {"role": "assistant", \(call), "weight": 0}, {"role": "tool", "content": "c"},
             {"role": "assistant", \(call)}, {"role": "assistant", "content": "d"}]
            """
        let text = try #require(TestModel().texts(of: record).first)
        #expect(text.count { $0 == "«" } == 1)
        #expect(text.contains("«<tool_call>") && text.hasSuffix("</tool_call>\n\nd<|im_end|>»"))
    }

    @Test(.publishedTemplates) func `call IDs are renumbered for Mistral, as in serving`() throws {
        let texts = try TestModel(named: "mistralai-Mistral-Nemo-Instruct-2407.jinja").texts(
            of: Self.toolChat)
        #expect(texts.joined().contains("«[TOOL_CALLS]"))
        #expect(texts.joined().contains("000000001"))
    }

    @Test func `what a template leaves out is reported`() throws {
        let model = try TestModel(
            source: #"{# tools <tool_call> "arguments": #}{% for m in messages %}"#
                + "{{ m.role }}: {{ m.content }}</s>{% endfor %}")
        #expect(model.refusal(of: Self.toolChat.utf8).contains("leaves out tool calls"))
        let reasoned = chat("a", "b").replacing(#""b""#, with: #""b","reasoning":"Because.""#)
        #expect(model.refusal(of: reasoned.utf8).contains("without it with --format chat"))
        let notes = try model.read(reasoned, format: .chat).notes
        #expect(notes.contains { $0.contains("leaves out the reasoning") })
    }

    @Test func `a template's own error is the cause`() throws {
        let model = try TestModel(source: "{{ raise_exception('No chats today') }}")
        #expect(model.refusal(of: chat("a", "b").utf8).contains("error: No chats today. Change"))
    }

    @Test func `a model without a template gets the plain forms`() throws {
        let model = try TestModel(source: nil, tokenizer: "pieces")
        let dataset = try model.read(
            """
            {"instruction": "Add", "input": "2 2", "output": "4"}
            {"prompt": "The lam", "completion": "p is on"}
            \(chat("Hello", "Hi"))
            """)
        #expect(
            model.texts(dataset) == [
                "<s> ### Instruction:\nAdd\n\n### Input:\n2 2\n\n### Response:\n«4</s>»",
                "<s> The lam«p is on</s>»", "<s> Hello«\nHi</s>»",
            ])
        #expect(dataset.notes.contains { $0.contains("no chat template") })
    }

    @Test func `a long chat is reported with the length that admits it`() throws {
        let model = try TestModel()
        let long = [
            chat("a", String(repeating: "z", count: 60)), chat("b", "c", "d", "e", "f", "g"),
        ]
        let file = ([chat("a", "b")] + long).joined(separator: "\n")
        let lengths = try model.read(file).examples.map(\.ids.count)
        let dataset = try model.read(file, maximumLength: lengths[0])
        #expect(dataset.examples.count == 1)
        #expect(dataset.badLines.map(\.line) == [2, 3])
        #expect(dataset.badLines[0].remedy == "Shorten it, or use --max-length \(lengths[1]).")
        #expect(dataset.notes.last?.hasSuffix("--max-length \(lengths.max() ?? 0).") == true)
        #expect(try model.read(file, maximumLength: lengths.max() ?? 0).badLineCount == 0)
        let small = try TestModel(source: nil, contextLength: 20)
        let error = #expect(throws: DatasetError.self) {
            try small.read(long[0], maximumLength: 20)
        }
        #expect(error?.description.hasSuffix("context of 20. Shorten it.") == true)
    }
}
