import Foundation
import JSON
import Templates
import TestFigures
import TestModels
import Testing
import Tokenizers

/// Compares the templates for models without one to those that their publishers ship.
struct FamilyTemplateTests {
    private static let tools = """
        [{"type": "function", "function": {"name": "weather", "description": "Gets the weather.",
          "parameters": {"type": "object", "required": ["city"], "properties": {
            "city": {"type": "string", "description": "The city."},
            "days": {"type": "integer", "description": "How many."},
            "unit": {"type": "string", "enum": ["C", "F"], "description": "The unit."},
            "tags": {"type": "array", "items": {"type": "string"}, "description": "Tags."}}}}}]
        """
    private static let chat = """
        [{"role": "system", "content": "Be brief."}, {"role": "user", "content": "Rain in Oslo?"},
         {"role": "assistant", "content": "", "reasoning_content": "I should look.", "tool_calls": [
           {"id": "c1", "type": "function",
            "function": {"name": "weather", "arguments": {"city": "Oslo", "days": 2}}}]},
         {"role": "tool", "tool_call_id": "c1", "name": "weather", "content": "rain"},
         {"role": "assistant", "content": "Yes."}, {"role": "user", "content": "And in Bergen?"}]
        """

    private func template(_ tokens: [String], _ source: String? = nil, hasLayerInputs: Bool = false)
        throws -> ChatTemplate
    {
        let all = ["<s>", "</s>"] + tokens
        var model = TokenizerModel(
            kind: .bytePairs, tokens: all.map { Array($0.utf8) }, types: all.map { _ in .control })
        (model.bosID, model.eosIDs, model.chatTemplate) = (0, [1], source)
        return try #require(ChatTemplate(model, hasLayerInputs: hasLayerInputs))
    }

    @Test(
        .slow(requiring: !ReferenceModels.chatTemplates.isEmpty, "needs make reference-models"),
        arguments: [
            ("openai-gpt-oss-120b", ["<|channel|>", "<|return|>"], true),
            ("google-gemma-4-31B-it", ["<|turn>"], true),
            ("GLM-4.7-Flash", ["[gMASK]", "<arg_key>", "<|assistant|>"], true),
            ("Qwen3.5-4B", ["<|im_start|>", "<think>", "<tts_pad>"], true),
            ("mistralai-Ministral-3-14B-Reasoning-2512", ["[SYSTEM_PROMPT]", "[ARGS]"], true),
            ("ibm-granite-granite-4.0", ["<|start_of_role|>"], false),
            ("microsoft-Phi-3.5-mini-instruct", ["<|assistant|>"], false),
        ])
    func `renders the publisher's prompt`(name: String, tokens: [String], hasTools: Bool) throws {
        let path = try #require(
            ReferenceModels.chatTemplates.first { $0.hasSuffix(name + ".jinja") })
        let published = try template(tokens, String(contentsOfFile: path, encoding: .utf8))
        let messages = try #require(try JSONValue(parsing: Array(Self.chat.utf8)).array)
        let tools = try JSONValue(parsing: Array(Self.tools.utf8))
        var chats: [([Int], JSONValue)] = [([0, 1], .null), ([0, 1, 4, 5], .null)]
        if hasTools { chats += [2, 4, 6].map { (Array(0..<$0), tools) } }
        for (indices, tools) in chats {
            let texts = try [template(tokens), published].map {
                try $0.render(indices.map { messages[$0] }, tools: tools, secondsSince1970: 0)
            }
            #expect(texts[0] == texts[1], "\(indices)")
        }
    }

    @Test func `Gemma 4's E models begin without an empty thought`() throws {
        let text = try template(["<|turn>"], hasLayerInputs: true)
            .render([ChatMessage(role: "user", content: "Hi")])
        #expect(text == "<s><|turn>user\nHi<turn|>\n<|turn>model\n")
    }

    @Test func `GLM-OCR has a format of its own`() throws {
        let turns = [("system", "Read."), ("user", "A"), ("assistant", " B "), ("user", "C")]
        let text = try template(["[gMASK]", "<arg_key>", "<|begin_of_image|>"])
            .render(turns.map { ChatMessage(role: $0, content: $1) })
        #expect(
            text == "[gMASK]<sop><|system|>\nRead.<|user|>\nA<|assistant|>\n<think></think>\nB"
                + "<|user|>\nC<|assistant|>\n")
    }

    @Test(arguments: [["<｜User｜>"], ["[gMASK]", "<|assistant|>"], ["<|START_OF_TURN_TOKEN|>"]])
    func `a chat model whose format is unknown refuses chats`(tokens: [String]) throws {
        let template = try template(tokens)
        let error = #expect(throws: TemplateError.self) {
            try template.render([ChatMessage(role: "user", content: "Hi")])
        }
        #expect(error.map { "\($0)" }?.contains("came without its chat template") == true)
    }
}
