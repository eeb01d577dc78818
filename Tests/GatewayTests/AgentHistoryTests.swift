import Chats
import Gateway
import JSON
import Testing

/// Tests that what agents leave in a chat's history reaches the chat template in a usable form.
@Suite struct AgentHistoryTests {
    /// The messages that the chat template receives for a request with these fields.
    private func messages(
        _ path: String, _ fields: String, template: String = TestTemplate.hermes
    ) throws -> [JSONValue] {
        let request = try TestCall(path, #"{"model":"m",\#(fields)}"#).request()
        guard case .chat(let chat) = try request.prepared(for: .test(template: template)).prompts[0]
        else { throw TestFailure(text: "no chat") }
        return chat.messages
    }

    private func texts(_ messages: [JSONValue]) -> [String] {
        messages.map { $0["content"]?.string ?? "" }
    }

    /// A request's path and fields in each API, for a chat in which the user speaks after a tool's
    /// result. `result` and `words` are the JSON content of those two messages.
    private static func afterResult(
        _ result: String, _ words: String
    ) -> [(path: String, fields: String)] {
        let chat = #"""
            "messages":[{"role":"user","content":"a"},
            {"role":"assistant","tool_calls":[{"id":"c","function":{"name":"f","arguments":{}}}]},
            {"role":"tool","tool_call_id":"c","content":\#(result)},
            {"role":"user","content":\#(words)}]
            """#
        let anthropic = #"""
            "messages":[{"role":"user","content":"a"},
            {"role":"assistant","content":[{"type":"tool_use","id":"c","name":"f","input":{}}]},
            {"role":"user","content":[{"type":"tool_result","tool_use_id":"c",
            "content":\#(result)}]},
            {"role":"user","content":\#(words)}]
            """#
        let responses = #"""
            "input":[{"role":"user","content":"a"},
            {"type":"function_call","call_id":"c","name":"f","arguments":"{}"},
            {"type":"function_call_output","call_id":"c","output":\#(result)},
            {"role":"user","content":\#(words)}]
            """#
        return [
            ("/v1/chat/completions", chat), ("/api/chat", chat), ("/v1/messages", anthropic),
            ("/v1/responses", responses),
        ]
    }

    // MARK: alternating roles

    @Test(arguments: afterResult(#""Denied.""#, #""Stop.""#))
    func `the user may speak after a tool result`(path: String, fields: String) throws {
        let strict = try messages(path, fields, template: TestTemplate.mistral)
        #expect(
            strict.map { $0["role"]?.string } == ["user", "assistant", "tool", "assistant", "user"])
        #expect(texts(strict) == ["a", "", "Denied.", "Understood.", "Stop."])
        #expect(texts(try messages(path, fields)) == ["a", "", "Denied.", "Stop."])
    }

    /// Mistral's templates skip calls and results when they check the order of roles. Gemma's know
    /// no tools, and check every message.
    @Test(arguments: [TestTemplate.mistral, "{{ raise_exception('roles must alternate') }}"])
    func `every order of messages alternates and keeps its text`(template: String) throws {
        let call = #""tool_calls":[{"id":"c","function":{"name":"f","arguments":"{}"}}]"#
        let kinds = [
            #""role":"user","content":"@""#, #""role":"assistant","content":"@""#,
            #""role":"assistant","content":"""#, #""role":"assistant","content":"@",\#(call)"#,
            #""role":"tool","tool_call_id":"c","content":"@""#,
        ]
        var chats: [[String]] = [[]]
        for place in 0..<4 {
            chats = chats.flatMap { chat in
                kinds.map { chat + ["{" + $0.replacing("@", with: "#\(place)") + "}"] }
            }
        }
        for chat in chats {
            let given = chat.joined(separator: ",")
            let adapted = try messages(
                "/v1/chat/completions", #""messages":[\#(given)]"#, template: template)
            let counted = adapted.filter { $0["role"]?.string != "tool" && $0["tool_calls"] == nil }
            let roles = counted.indices.map { $0 % 2 == 0 ? "user" : "assistant" }
            #expect(counted.map { $0["role"]?.string } == roles, "\(given)")
            #expect(!texts(counted).contains(""), "\(given)")
            let kept = texts(adapted).joined().matches(of: /#\d/).map(\.output)
            #expect(kept == given.matches(of: /#\d/).map(\.output), "\(given)")
        }
    }

    // MARK: content without text

    private static let imageNote = "[An image was left out here, because you can only read text.]"
    private static let image = #"[{"type":"text","text":"See:"},{"type":"image","source":{}}]"#

    @Test(arguments: afterResult(image, image))
    func `a note stands for an image in or after a tool result`(path: String, fields: String) throws
    {
        let text = "See:\n" + Self.imageNote
        #expect(texts(try messages(path, fields)) == ["a", "", text, text])
    }

    @Test(arguments: [
        (#"{"type":"input_image","image_url":"data:"}"#, imageNote),
        (#"{"type":"image_url","image_url":{"url":"data:"}}"#, imageNote),
        (#"{"type":"input_file","file_data":"aGk="}"#, "[A file was left out"),
        (#"{"type":"input_audio"}"#, "[An audio recording was left out"),
        (#"{"type":"hologram"}"#, "[Content of type 'hologram' was left out"),
        (#"{"type":"document","source":{"type":"base64","data":"aGk="}}"#, "[A document was left"),
        (#"{"type":"document","title":"T","source":{"type":"text","data":"D"}}"#, "T\nD"),
        (#"{"type":"document","source":{"type":"content","content":\#(image)}}"#, "See:\n[An im"),
        (#"{"type":"search_result","title":"T","source":"S","content":[{"text":"C"}]}"#, "T\nS\nC"),
        (#"{"type":"tool_reference","tool_name":"find"}"#, "Tool: find"),
    ])
    func `every kind of tool output becomes text`(part: String, start: String) throws {
        for (path, fields) in Self.afterResult("[\(part)]", #""b""#) {
            #expect(texts(try messages(path, fields))[2].hasPrefix(start), "\(path)")
        }
    }

    @Test func `a note stands for the images of a tool in Ollama's own field`() throws {
        let (path, fields) = Self.afterResult(#""","images":["aGk="]"#, #""b","images":["aGk="]"#)[
            1]
        let expected = ["a", "", Self.imageNote, "b\n" + Self.imageNote]
        #expect(texts(try messages(path, fields)) == expected)
    }

    @Test(
        arguments: afterResult(
            #""r""#, #""b"},{"role":"assistant","content":"c"},{"role":"user","content":\#(image)"#)
    )
    func `an image that the user sends later is still rejected`(path: String, fields: String) throws
    {
        let error = try TestCall(path, #"{"model":"m",\#(fields)}"#).error()
        #expect(error.message.contains("is an image"))
    }

    // MARK: Claude Code's accounting line

    private static let line = "x-anthropic-billing-header: cc_version=2.1.99.abc; cch=1b2c3;"
    private static let user = #"{"role":"user","content":"a"}"#

    @Test(arguments: [
        ("/v1/messages", #""system":[{"text":"@"},{"text":"Be brief."}],"messages":[\#(user)]"#),
        ("/v1/messages", #""system":"@Be brief.","messages":[\#(user)]"#),
        (
            "/v1/chat/completions",
            #""messages":[{"role":"system","content":"@"},"#
                + #"{"role":"system","content":"Be brief."},\#(user)]"#
        ),
        ("/v1/responses", #""instructions":"@\r\n\r\nBe brief.","input":"a""#),
        ("/api/chat", #""messages":[{"role":"system","content":"@\nBe brief."},\#(user)]"#),
        ("/api/generate", #""system":"@\nBe brief.","prompt":"a""#),
    ])
    func `the accounting line is not part of the prompt`(path: String, fields: String) throws {
        let adapted = try messages(path, fields.replacing("@", with: Self.line))
        #expect(texts(adapted) == ["Be brief.", "a"])
    }

    @Test func `a user may quote the accounting line`() throws {
        #expect(texts(try messages("/v1/responses", #""input":"\#(Self.line)""#)) == [Self.line])
    }

    // MARK: unpaired surrogates

    @Test(arguments: [
        (#"a\ud83d"#, "a\u{FFFD}"), (#"\uDE00a"#, "\u{FFFD}a"), (#"\ud83d\n"#, "\u{FFFD}\n"),
        (#"\ud83d\u0041"#, "\u{FFFD}A"), (#"\ud83d\ud83d\ude00"#, "\u{FFFD}\u{1F600}"),
        (#"\ude00\ud83d"#, "\u{FFFD}\u{FFFD}"), (#"\\ud83d\ude00"#, "\\ud83d\u{FFFD}"),
    ])
    func `half an emoji becomes the replacement character`(escaped: String, text: String) throws {
        for (path, fields) in Self.afterResult("\"\(escaped)\"", "\"\(escaped)\"") {
            #expect(texts(try messages(path, fields)) == ["a", "", text, text], "\(path)")
        }
        let completion = try TestCall("/v1/completions", #"{"prompt":"\#(escaped)"}"#).request()
        #expect(completion.prompts == [.text(text)])
    }

    @Test func `half an emoji in a call's arguments leaves them an object`() throws {
        let call = #"{"type":"function_call","call_id":"c","name":"f","#
        let fields = #""input":[\#(Self.user),\#(call)"arguments":"{\"x\":\"\\ud83d\"}"}]"#
        let message = try messages("/v1/responses", fields)[1]
        #expect(message.at("tool_calls.0.function.arguments.x")?.string == "\u{FFFD}")
    }

    @Test(arguments: [#"\ud83d\u12"}"#, #"\ud83d\"#])
    func `other errors after half an emoji keep their position`(rest: String) throws {
        let whole = try TestCall("/api/generate", #"{"prompt":"\u0041"# + rest.dropFirst(6)).error()
        #expect(try TestCall("/api/generate", #"{"prompt":""# + rest).error() == whole)
    }
}
