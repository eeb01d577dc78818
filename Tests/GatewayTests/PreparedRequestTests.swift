import Chats
import Gateway
import Grammars
import JSON
import Testing

/// Tests how tools and response formats become messages and grammars.
@Suite struct PreparedRequestTests {
    /// One token per byte, plus an end-of-sequence token.
    private static let vocabulary = GrammarVocabulary(
        tokens: (0...255).map { [$0] } + [[]], endIDs: [256])

    private func prepared(
        _ others: String, template: String?, messages: String? = nil
    ) throws -> PreparedRequest {
        let messages = messages ?? #"[{"role":"user","content":"a"}]"#
        let call = TestCall("/v1/chat/completions", #"{"messages":\#(messages)\#(others)}"#)
        return try call.request().prepared(for: .test(template: template))
    }

    private func withTools(_ others: String, template: String) throws -> PreparedRequest {
        try prepared(#","tools":\#(ToolReaderTests.tools)\#(others)"#, template: template)
    }

    /// The messages that the chat template receives.
    private func messages(_ request: PreparedRequest) throws -> [JSONValue] {
        guard case .chat(let chat) = request.prompts.first else {
            throw TestFailure(text: "no chat")
        }
        return chat.messages
    }

    private func allows(_ grammar: Grammar?, _ text: String) throws -> Bool {
        var matcher = GrammarMatcher(try #require(grammar), Self.vocabulary)
        return text.utf8.allSatisfy { matcher.accept(Int($0)) } && matcher.accept(256)
    }

    @Test(arguments: [
        (
            TestTemplate.hermes,
            "<tool_call>\n{\"name\": \"find\", \"arguments\": {\"text\": \"a\"}}\n</tool_call>"
        ),
        (TestTemplate.llama, #"{"name": "find", "parameters": {"text": "a"}}"#),
        (TestTemplate.mistral, #"[{"name": "find", "arguments": {"text": "a"}}]"#),
    ])
    func forcedCallsAreHeldToNameAndSchema(_ template: String, _ text: String) throws {
        let one = #","tool_choice":{"type":"function","function":{"name":"find"}}"#
        for choice in [#","tool_choice":"required""#, one] {
            let grammar = try withTools(choice, template: template).grammar
            #expect(try allows(grammar, text))
            #expect(try !allows(grammar, "Hello"))
            #expect(try !allows(grammar, text.replacing("\"a\"", with: "1")))
            #expect(try !allows(grammar, text.replacing("find", with: "fond")))
        }
    }

    /// Checks what a client receives for output that the grammar accepts.
    @Test(arguments: ToolReaderTests.families.indices)
    func everyFamilysCallsCanBeForced(_ index: Int) throws {
        let sample = ToolReaderTests.families[index]
        let calls = String(sample.answer.dropFirst("I look. \n".count))
        let grammar = try withTools(
            #","tool_choice":"required""#, template: sample.template
        ).grammar
        #expect(try !allows(grammar, "Hello"))
        #expect(try !allows(grammar, calls.replacing("find", with: "fond")))
        // Muse addresses each message to a recipient, and Gemma is constrained to JSON.
        guard sample.template != TestTemplate.muse, sample.template != TestTemplate.gemma else {
            return
        }
        #expect(try allows(grammar, calls.replacing("_all:1", with: "_all:0")), "\(calls)")
    }

    @Test func answersOfSeveralMessagesMayThinkFirst() throws {
        let thoughts = "<|channel|>analysis<|message|>Hm.<|end|><|start|>assistant"
        let call = "<|channel|>commentary to=functions.find_all <|constrain|>json<|message|>{}"
        let forced = try withTools(#","tool_choice":"required""#, template: TestTemplate.gptOSS)
        #expect(try allows(forced.grammar, thoughts + call))
        #expect(try allows(forced.grammar, call))
        let form = #","response_format":{"type":"json_object"}"#
        let object = try prepared(form, template: TestTemplate.gptOSS).grammar
        #expect(try allows(object, thoughts + "<|channel|>final<|message|>{}"))
        #expect(try !allows(object, "{}"))
    }

    @Test func argumentsInTagsAreHeldToTheirSchema() throws {
        let tools = #"""
            ,"tools":[{"type":"function","function":{"name":"f","parameters":{"type":"object",
            "properties":{"a":{"type":"string"},"n":{"type":"integer"}},"required":["a"]}}}],
            "tool_choice":"required"
            """#
        let grammar = try prepared(tools, template: TestTemplate.coder).grammar
        let start = "<tool_call>\n<function=f>\n<parameter=a>\nany <text>\n</parameter>\n"
        let end = "</function>\n</tool_call>"
        #expect(try allows(grammar, start + end))
        #expect(try allows(grammar, start + "<parameter=n>\n12\n</parameter>\n" + end))
        #expect(try !allows(grammar, start + "<parameter=n>\nx\n</parameter>\n" + end))
        #expect(try !allows(grammar, "<tool_call>\n<function=f>\n" + end))
    }

    @Test func textIsFreeUntilACallBegins() throws {
        let grammar = try withTools("", template: TestTemplate.hermes).grammar
        #expect(try allows(grammar, "Any {text} <b>"))
        let call = "<tool_call>\n{\"name\": \"find_all\", \"arguments\": {}}\n</tool_call>"
        #expect(try allows(grammar, "So: \(call)\n\(call)"))
        #expect(try !allows(grammar, "<tool_call>\nfind_all()"))
        let single = try withTools(#","parallel_tool_calls":false"#, template: TestTemplate.hermes)
        #expect(try allows(single.grammar, call))
        #expect(try !allows(single.grammar, call + call))
    }

    /// These models' output contains control tokens, which no grammar allows.
    @Test func modelsWithChannelsAreHeldOnlyWhereACallIsForced() throws {
        let template = TestTemplate.plain + "<|channel|>"
        #expect(try withTools("", template: template).grammar == nil)
        #expect(try withTools(#","tool_choice":"required""#, template: template).grammar != nil)
    }

    @Test func aCacheChangesNothing() throws {
        var cache = GrammarCache()
        for choice in ["auto", "required", "none", "auto", "required"] {
            let body = #"""
                {"messages":[{"role":"user","content":"a"}],"tools":\#(ToolReaderTests.tools),
                "tool_choice":"\#(choice)"}
                """#
            let request = try TestCall("/v1/chat/completions", body).request()
            let model = ModelTraits.test(template: TestTemplate.hermes)
            let kept = try request.prepared(for: model) { plan throws(InvalidRequest) in
                let outcome =
                    cache.outcome(of: plan)
                    ?? Result { () throws(InvalidRequest) in try plan.grammar() }
                cache.add(outcome, of: plan)
                return try outcome.get()
            }
            #expect(try kept == request.prepared(for: model))
        }
    }

    @Test func aToolWithAnUnsupportedSchemaIsRefusedOnlyWhereItIsForced() throws {
        let tool = #"""
            ,"tools":[{"type":"function","function":{"name":"f","parameters":{"type":"object",
            "properties":{"a":{"$ref":"https://example.org/a.json"}},"required":["a"]}}}]
            """#
        #expect(try prepared(tool, template: TestTemplate.hermes).grammar != nil)
        let problem = #expect(throws: InvalidRequest.self) {
            try prepared(tool + #","tool_choice":"required""#, template: TestTemplate.hermes)
        }
        let error = problem.map { GatewayError($0) }
        #expect(error?.parameter == "tools")
        #expect(error?.message.contains("'f'") == true)
    }

    @Test func templatesWithToolsGetThemAndOthersASystemMessage() throws {
        let known = try withTools("", template: TestTemplate.hermes)
        #expect(known.tools.array?.count == 2)
        #expect(known.tools.at("0.function.name")?.string == "find")
        #expect(try messages(known).count == 1)
        let unknown = try withTools("", template: TestTemplate.plain)
        #expect(unknown.tools == .null)
        let first = try #require(try messages(unknown).first)
        #expect(first.at("role")?.string == "system")
        #expect(first.at("content")?.string?.contains(#""name": "find_all""#) == true)
        let none = try withTools(#","tool_choice":"none""#, template: TestTemplate.hermes)
        #expect(none.tools == .null)
        #expect(none.grammar == nil)
    }

    @Test func aSchemaHoldsTheAnswerAndIsToldToTheModel() throws {
        let format = #"""
            ,"response_format":{"type":"json_schema","json_schema":{"name":"x","schema":
            {"type":"object","properties":{"a":{"type":"integer"}},"required":["a"]}}}
            """#
        let request = try prepared(format, template: TestTemplate.hermes)
        #expect(try allows(request.grammar, #"{"a": 1}"#))
        #expect(try !allows(request.grammar, #"{"a": "b"}"#))
        #expect(try messages(request)[0].at("content")?.string?.contains(#""integer""#) == true)
    }

    private static let history = #"""
        [{"role":"system","content":"S"},{"role":"user","content":"a"},
        {"role":"assistant","content":null,"tool_calls":[
        {"id":"call_1","type":"function","function":{"name":"f","arguments":"{\"x\":1}"}},
        {"id":"call_2","type":"function","function":{"name":"g","arguments":""}}]},
        {"role":"tool","tool_call_id":"call_2","content":"two"},
        {"role":"tool","tool_call_id":"call_1","content":"one"},
        {"role":"system","content":"T"},{"role":"user","content":"b"}]
        """#

    @Test func templatesGetArgumentsAsObjectsAndIDsThatTheyTake() throws {
        let request = try prepared("", template: TestTemplate.mistral, messages: Self.history)
        let messages = try messages(request)
        let roles = messages.map { $0.at("role")?.string }
        #expect(roles == ["system", "user", "assistant", "tool", "tool", "assistant", "user"])
        #expect(messages[0].at("content")?.string == "S")
        #expect(messages[4].at("content")?.string == "one\n\n<system>\nT\n</system>")
        #expect(messages[2].at("tool_calls.0.function.arguments.x")?.integer == 1)
        #expect(messages[2].at("tool_calls.0.id")?.string == "000000001")
        #expect(messages[3].at("tool_call_id")?.string == "000000002")
    }

    @Test func severalCallsAreToldOneByOneWhereTheTemplateWantsIt() throws {
        let request = try prepared("", template: TestTemplate.llama, messages: Self.history)
        let messages = try messages(request)
        #expect(messages.compactMap { $0.at("tool_calls")?.array?.count } == [1, 1])
        #expect(messages[2].at("tool_calls.0.function.name")?.string == "f")
        #expect(messages[3].at("content")?.string == "one")
        #expect(messages[5].at("content")?.string == "two")
    }

    @Test func callsAndResultsAreTextsWhereTheTemplateKnowsNoTools() throws {
        let request = try prepared("", template: nil, messages: Self.history)
        let messages = try messages(request)
        #expect(
            messages[2].at("content")?.string?.hasPrefix(
                "<tool_call>\n{\"name\": \"f\", \"arguments\": {\"x\": 1}}\n</tool_call>") == true)
        #expect(messages[3].at("role")?.string == "user")
        #expect(messages[3].at("content")?.string?.contains("two") == true)
    }

    @Test func aModelForEmbeddingsWritesNoText() throws {
        var model = ModelTraits.test()
        model.isEncoder = true
        let request = try TestCall("/completions", #"{"prompt":"a"}"#).request()
        #expect(throws: InvalidRequest.self) { try request.prepared(for: model) }
    }
}
