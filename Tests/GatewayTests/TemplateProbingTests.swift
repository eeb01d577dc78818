import Chats
import JSON
import Testing

/// Tests the exact prompts for chats that a template would reject as they are.
@Suite struct TemplateProbingTests {
    private static let turns =
        "{% for m in messages %}[{{ m.role }}]{{ m.content }}"
        + "{% for c in m.tool_calls or [] %}{{ c.function.arguments | tojson }}{% endfor %}"
        + "{% endfor %}"
    /// Marks a template as one for tool calls with a tag for each argument.
    private static let tools = "{# tools <function= <parameter= #}"
    private static let user = #"{"role":"user","content":"u"}"#
    private static let result = #"{"role":"tool","tool_call_id":"c","content":"r"}"#

    private static func call(_ arguments: String = "{}") -> String {
        #"{"role":"assistant","tool_calls":[{"id":"c","function":{"name":"f","arguments":"#
            + JSONText.quoted(arguments) + "}}]}"
    }

    private func prompt(_ template: String, _ messages: String..., fields: String = "") throws
        -> String
    {
        try ServedTemplate(Self.tools + template).prompt(
            "/v1/chat/completions", #"{\#(fields)"messages":[\#(messages.joined(separator: ","))]}"#
        )
    }

    @Test(arguments: [
        (#"{"a": "hel"#, #"{"invalid_arguments": "{\"a\": \"hel"}"#), ("null", "{}"), (" ", "{}"),
        (#""{\"a\": 1}""#, #"{"a": 1}"#), ("[1]", #"{"invalid_arguments": "[1]"}"#),
    ])
    func `a call's arguments always reach the template as an object`(sent: String, seen: String)
        throws
    {
        let text = try prompt(Self.turns, Self.user, Self.call(sent), Self.result)
        #expect(text == "[user]u[assistant]\(seen)[tool]r")
    }

    @Test func `a template that concatenates arguments gets them as text`() throws {
        let template = Self.turns.replacing("arguments | tojson", with: "arguments + ';'")
        let text = try prompt(template, Self.user, Self.call(#"{"a": 1}"#), Self.result)
        #expect(text == #"[user]u[assistant]{"a": 1};[tool]r"#)
    }

    @Test func `a late system message stays in its place`() throws {
        let (late, reply) = (
            #"{"role":"system","content":"s"}"#, #"{"role":"assistant","content":"a"}"#
        )
        #expect(try prompt(Self.turns, Self.user, late) == "[user]u[system]s")
        let strict =
            "{% if messages[1:] | selectattr('role', 'equalto', 'system') | list %}"
            + "{{ raise_exception('No.') }}{% endif %}" + Self.turns
        let note = "<system>\ns\n</system>"
        #expect(try prompt(strict, Self.user, late) == "[user]u\n\n" + note)
        #expect(try prompt(strict, Self.user, reply, late) == "[user]u[assistant]a[user]" + note)
        let expected = "[user]u[assistant]{}[tool]r\n\n" + note
        #expect(try prompt(strict, Self.user, Self.call(), Self.result, late) == expected)
        #expect(try prompt(strict, Self.user, Self.call(), late, Self.result) == expected)
    }

    @Test func `a user message is inserted only for a template that needs one`() throws {
        #expect(try prompt(Self.turns, Self.call(), Self.result) == "[assistant]{}[tool]r")
        let strict =
            "{% if not messages | selectattr('role', 'equalto', 'user') | list %}"
            + "{{ raise_exception('No.') }}{% endif %}" + Self.turns
        #expect(
            try prompt(strict, Self.call(), Self.result) == "[user]Go ahead.[assistant]{}[tool]r")
        let greeting = #"{"role":"assistant","content":"a"}"#
        #expect(try prompt(strict, greeting, Self.user) == "[assistant]a[user]u")
    }

    @Test(arguments: [
        ("none", "low"), ("minimal", "low"), ("low", "low"), ("medium", "medium"),
        ("high", "xhigh"), ("max", "xhigh"), ("deep", "deep"),
    ])
    func `an effort that the template lacks becomes the nearest one`(sent: String, seen: String)
        throws
    {
        let template =
            "{% set e = reasoning_effort | default('xhigh') %}"
            + "{% if e not in ('low', 'medium', 'xhigh', 'deep') %}{{ raise_exception('No.') }}"
            + "{% endif %}{{ e }}" + Self.turns
        let text = try prompt(template, Self.user, fields: #""reasoning_effort":"\#(sent)","#)
        #expect(text == seen + "[user]u")
    }

    @Test(arguments: [
        (#""enable_thinking":true,"#, "on"), (#""reasoning_effort":"high","#, "on"),
        (#""reasoning_effort":"none","#, "off"), ("", "usual"),
        (#""enable_thinking":true,"chat_template_kwargs":{"thinking":false},"#, "off"),
    ])
    func `a switch for reasoning with another name is set too`(sent: String, seen: String) throws {
        let words = "{{ 'usual' if thinking is not defined else 'on' if thinking else 'off' }}"
        #expect(try prompt(Self.turns + words, Self.user, fields: sent) == "[user]u" + seen)
        // Granite 3.3's instead rewrites the system message, and asks for tags around the response.
        let other = try prompt(words + Self.turns, Self.user, fields: sent)
        #expect(other.hasPrefix(sent.contains("kwargs") ? "off" : "usual"))
    }
}
