import Chats
import Foundation
import Gateway
import Grammars
import JSON
import Primitives
import TestFigures
import Testing

/// A chat request that offers the tool `f` to a model, and the model's constraints and parser.
struct OfferedTool {
    let template: String
    let schema: String

    private static let vocabulary = GrammarVocabulary(
        tokens: (0...255).map { [$0] } + [[]], endIDs: [256])

    func call(_ others: String = "", path: String = "/v1/chat/completions") -> TestCall {
        let tool = #"{"type":"function","function":{"name":"f","parameters":\#(schema)}}"#
        return TestCall(
            path,
            #"{"model":"m","messages":[{"role":"user","content":"a"}],"#
                + #""tools":[\#(tool)]\#(others)}"#
        )
    }

    /// A byte-level matcher for the request's grammar, or nil if the output is unconstrained.
    func matcher(choice: String) throws -> GrammarMatcher? {
        let request = try call(#","tool_choice":"\#(choice)""#).request()
        return try request.prepared(for: .test(template: template)).grammar.map(Self.matcher)
    }

    static func matcher(_ grammar: Grammar) -> GrammarMatcher {
        GrammarMatcher(grammar, vocabulary)
    }

    func events(_ texts: [String]) -> [AnswerEvent] {
        [.began(template: template)] + texts.map { .text(answer: 0, $0, []) } + [.ended()]
    }

    /// The arguments that a client receives if the model writes `texts`, which must be one call.
    func arguments(_ texts: [String]) throws -> String {
        let message = try call().json(events(texts)).at("choices.0.message")
        #expect(message?["content"]?.string == nil, "\(texts)")
        #expect(message?["tool_calls"]?.array?.count == 1, "\(texts)")
        return message?.at("tool_calls.0.function.arguments")?.string ?? ""
    }
}

extension GrammarMatcher {
    /// Whether a byte-level grammar matcher allows a response to start with `text`.
    func begins(with text: String) -> Bool {
        var matcher = self
        return text.utf8.allSatisfy { matcher.accept(Int($0)) }
    }

    /// Whether a byte-level grammar matcher allows `text` as a whole response.
    mutating func takes(_ text: String) -> Bool {
        defer { restart() }
        return text.utf8.allSatisfy { accept(Int($0)) } && mayEnd
    }
}

/// Tests that the tool arguments a model writes pass the grammar and reach the client unchanged.
@Suite struct CallFidelityTests {
    /// The number of random schemas that each tool call format is tested with.
    private static let schemaCount =
        ProcessInfo.processInfo.environment["BORED_FUZZ_SCHEMAS"].flatMap { Int($0) } ?? 3

    @Test(.slow, arguments: CallSpelling.all)
    func `random valid arguments come out as they went in`(spelling: CallSpelling) throws {
        let seed = spelling.testDescription.utf8.reduce(UInt64(46)) { $0 &* 31 &+ UInt64($1) }
        var random = SeededRandom(seed: seed)
        var checkedCount = 0
        for _ in 0..<Self.schemaCount {
            let schema = RandomSchema.arguments(&random, delimiters: spelling.delimiters)
            let tool = OfferedTool(template: spelling.template, schema: schema.text)
            var free = try tool.matcher(choice: "auto")
            var forced = try #require(try tool.matcher(choice: "required"))
            for _ in 0..<6 {
                let value = schema.value(&random)
                guard let text = spelling.write(value) else { continue }
                let forcedText = spelling.writeForced?(value) ?? text
                let isAllowed = free?.takes(text) != false && forced.takes(forcedText)
                #expect(isAllowed, "\(schema.text)\n\(text)")
                for text in text == forcedText ? [text] : [text, forcedText] {
                    let arguments = try tool.arguments(chunks(of: text, &random))
                    let found = try? SpelledValue.exactly(arguments)
                    #expect(
                        try found == SpelledValue.exactly(value.json), "\(schema.text)\n\(text)")
                }
                for wrong in invalid(value, schema) {
                    guard let text = spelling.writeForced?(wrong) ?? spelling.write(wrong) else {
                        continue
                    }
                    let isAllowed = forced.takes(text)
                    #expect(!isAllowed, "\(schema.text)\n\(text)")
                }
                checkedCount += 1
            }
        }
        #expect(checkedCount >= 3 * Self.schemaCount)
    }

    /// Variants of valid tool arguments that lack a required member or repeat a listed one.
    private func invalid(_ value: SpelledValue, _ schema: RandomSchema) -> [SpelledValue] {
        let members = value.members
        let lacking = schema.required.prefix(1).map { name in members.filter { $0.name != name } }
        let repeating = members.filter { schema.names.contains($0.name) }.prefix(1)
        return (lacking + repeating.map { members + [$0] }).map(SpelledValue.object)
    }

    private func chunks(of text: String, _ random: inout SeededRandom) -> [String] {
        let longest = random.pick([1, 4, 20, 2_000])
        var rest = Array(text.unicodeScalars)[...]
        var chunks: [String] = []
        while !rest.isEmpty {
            let chunk = rest.prefix(1 + random.below(longest))
            chunks.append(String(String.UnicodeScalarView(chunk)))
            rest = rest[chunk.endIndex...]
        }
        return chunks
    }

    private static let file = #"""
        {"type": "object", "properties": {"text": {"type": "string"}, "lines": {"type": "array"},
        "size": {"type": "integer"}}, "required": ["text"]}
        """#

    @Test(arguments: [CallSpelling.qwen, .glm, .miniMax])
    func `a closing tag ends a value only before an argument or the call's end`(
        spelling: CallSpelling
    ) throws {
        let tool = OfferedTool(template: spelling.template, schema: Self.file)
        var matcher = try #require(try tool.matcher(choice: "auto"))
        let shape = try #require(
            spelling.write(.object([("text", .string("TEXT")), ("lines", .word("LINES"))])))
        for tag in ["</parameter>", "</arg_value>"] {
            let texts = [
                tag, "\n\(tag)\n", "<job>\n  3\(tag)\n  <log/>\n\(tag)\n</job>", tag + tag,
            ]
            // Inside a JSON string, even the end of a whole call is text.
            let lines = "[\"\(tag)</function></invoke>\", \"\(tag)</tool_call>\(tag)</invoke>\"]"
            for text in texts {
                let call = shape.replacing("TEXT", with: text).replacing("LINES", with: lines)
                let isAllowed = matcher.takes(call)
                #expect(isAllowed, "\(call)")
                let expected = #"{"text": \#(JSONText.quoted(text)), "lines": \#(lines)}"#
                #expect(try tool.arguments([call]) == expected)
                #expect(try tool.arguments(call.map(String.init)) == expected)
            }
        }
    }

    /// If the wrong tag were stopped any later, the model would go on inside the string.
    @Test func `a tag that the schema rules out is stopped at its start`() throws {
        let schema = #"""
            {"properties": {"a": {"type": "string"}, "b": {"type": "string"}}, "required": ["b"]}
            """#
        let tool = OfferedTool(template: TestTemplate.coder, schema: schema)
        let matcher = try #require(try tool.matcher(choice: "auto"))
        let first = "<tool_call>\n<function=f>\n<parameter=a>\n1\n</parameter>\n"
        let both = first + "<parameter=b>\n2\n</parameter>\n"
        #expect(matcher.begins(with: first + "<p") && !matcher.begins(with: first + "</"))
        #expect(matcher.begins(with: both + "</") && !matcher.begins(with: both + "<p"))
    }

    @Test func `an unsupported keyword frees only its own argument`() throws {
        let schema = #"""
            {"properties": {"a": {"type": "integer"},
            "b": {"type": "string", "not": {"const": ""}}}}
            """#
        let tool = OfferedTool(template: TestTemplate.coder, schema: schema)
        var matcher = try #require(try tool.matcher(choice: "auto"))
        let call = try #require(
            CallSpelling.qwen.write(.object([("b", .string("1")), ("a", .word("2"))])))
        let verdicts = [call, call.replacing("2", with: "x")].map { matcher.takes($0) }
        #expect(verdicts == [true, false])
        #expect(try tool.arguments([call]) == #"{"b": "1", "a": 2}"#)
    }

    @Test(arguments: CallSpelling.all)
    func `every API passes on all digits`(spelling: CallSpelling) throws {
        let digits = "123456789012345678901234567890"
        let tool = OfferedTool(template: spelling.template, schema: Self.file)
        let value = SpelledValue.object([("size", .word(digits)), ("text", .string("a"))])
        let events = tool.events([try #require(spelling.write(value))])
        for stream in [#","stream":true"#, #","stream":false"#] {
            let anthropic = #"""
                {"max_tokens":9,"messages":[{"role":"user","content":"a"}],
                "tools":[{"name":"f","input_schema":\#(Self.file)}]\#(stream)}
                """#
            let responses = #"""
                {"input":"a","tools":[{"type":"function","name":"f","parameters":\#(Self.file)}]
                \#(stream)}
                """#
            for call in [
                tool.call(stream), tool.call(stream, path: "/api/chat"),
                TestCall("/v1/messages", anthropic), TestCall("/v1/responses", responses),
            ] {
                #expect(try call.body(events).contains(digits))
            }
        }
    }

    @Test(arguments: ["<|tool_call|>", "<tool_call>", ""])
    func `a list of calls is read behind each of Granite's openings`(opening: String) throws {
        let tool = OfferedTool(template: CallSpelling.granite, schema: Self.file)
        let call = #"{"name": "f", "arguments": {"text": "a"}}"#
        let body = try tool.call().json(tool.events(["\(opening)[\(call), \(call)]"]))
        #expect(body.at("choices.0.message.tool_calls")?.array?.count == 2)
        #expect(body.at("choices.0.message.content")?.string == nil)
    }

    @Test func `a structured output may contain the delimiters of reasoning`() throws {
        let call = TestCall(
            "/v1/chat/completions",
            #"{"messages":[{"role":"user","content":"a"}],"#
                + #""response_format":{"type":"json_object"}}"#
        )
        let answer = #"{"a": "<|channel>thought <channel|>"}"#
        let body = try call.json(AnswerEvent.answer(answer, template: TestTemplate.gemma))
        #expect(body.at("choices.0.message.content")?.string == answer)
    }
}
