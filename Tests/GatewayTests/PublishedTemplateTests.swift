import Chats
import Foundation
import JSON
import Templates
import TestFigures
import TestModels
import Testing
import Tokenizers

/// A chat template, with the adaptation that the server applies to requests for it.
struct ServedTemplate {
    private let template: ChatTemplate
    private(set) var traits: ModelTraits

    init(_ source: String) throws {
        var model = TokenizerModel(
            kind: .bytePairs, tokens: [Array("<s>".utf8), Array("</s>".utf8)],
            types: [.control, .control])
        (model.bosID, model.eosIDs, model.chatTemplate) = (0, [1], source)
        let template = try #require(ChatTemplate(model))
        self.template = template
        traits = .test(template: source)
        traits.probeTemplate {
            try? template.render($0, tools: $1, others: $2, secondsSince1970: 0)
        }
    }

    func prompt(_ path: String, _ body: String) throws -> String {
        try prompt(TestCall(path, body).request())
    }

    func prompt(_ request: AnswerRequest) throws -> String {
        let prepared = try request.prepared(for: traits) { _ in nil }
        guard case .chat(let chat) = prepared.prompts[0] else { throw TestFailure(text: "no chat") }
        return try template.render(
            chat.messages, tools: prepared.tools, others: chat.variables, secondsSince1970: 0)
    }
}

/// Renders random agent histories with published chat templates, through all four chat APIs.
@Suite(
    .slow(
        requiring: !ReferenceModels.chatTemplates.isEmpty,
        "needs chat templates: make reference-models"))
struct PublishedTemplateTests {
    /// Those of speech and translation models take no chats, and the last two can't render even
    /// one message without their own kind of tools.
    private static let paths = ReferenceModels.chatTemplates.filter { path in
        !["-tts.", "-ASR.", "translategemma", "command-r-plus-tool_use", "firefunction"].contains {
            path.contains($0)
        }
    }
    private static let seedCount = ProcessInfo.processInfo.environment["BORED_SEEDS"]
        .flatMap { UInt64($0) }

    @Test(arguments: paths.indices)
    func `every history renders whole, and a system message costs no cached prefix`(
        number: Int
    ) throws {
        let template = try ServedTemplate(
            String(contentsOfFile: Self.paths[number], encoding: .utf8))
        let name = URL(filePath: Self.paths[number]).lastPathComponent
        for index in 0..<(Self.seedCount ?? 8) {
            let seed = 1_000 * UInt64(number) + index
            let path = RandomHistory.paths[Int(index % 4)]
            do {
                try check(RandomHistory(seed: seed), path, template)
            } catch {
                Issue.record("\(name), \(path), seed \(seed): \(error)")
                return
            }
        }
    }

    /// Whatever a template does to a finished task, the next request starts either as the last one
    /// did, or as the one that the server reads ahead.
    @Test(arguments: paths.indices)
    func `a follow-up message finds its history cached or read ahead`(number: Int) throws {
        let source = try String(contentsOfFile: Self.paths[number], encoding: .utf8)
        let (template, path) = (try ServedTemplate(source), "/v1/chat/completions")
        var messages = [#"{"role":"system","content":"Work."}"#]
        func body(_ more: String = "") -> String {
            #"{"tools":[{"function":{"name":"find_all"}}],"#
                + #""messages":[\#(messages.joined(separator: ","))]\#(more)}"#
        }
        var (ahead, last) = ("", "")
        for task in 0..<3 {
            messages.append(#"{"role":"user","content":"Task \#(task)"}"#)
            let prompt = try template.prompt(path, body())
            let history = prompt.range(of: "Task \(task)").map { prompt[..<$0.lowerBound] } ?? ""
            let start =
                history.range(of: "Done \(task - 1)").map { history[..<$0.upperBound] } ?? ""
            #expect(ahead.hasPrefix(start), "\(Self.paths[number])")
            if source.contains("preserve_thinking") || source.contains("clear_thinking"), task > 0 {
                let result = try #require(last.range(of: "Result \(task - 1)"))
                #expect(prompt.hasPrefix(last[..<result.upperBound]), "\(Self.paths[number])")
                let own = #","reasoning":{"context":"current_turn","enabled":false}"#
                #expect(try !template.prompt(path, body(own)).contains("Thought 0"))
            }
            messages += [
                """
                {"role":"assistant","reasoning_content":"Thought \(task)","tool_calls":[{"id":
                "call0000\(task)","function":{"name":"find_all","arguments":"{}"}}]}
                """,
                #"{"role":"tool","tool_call_id":"call0000\#(task)","content":"Result \#(task)"}"#,
            ]
            last = try template.prompt(path, body())
            let next = try TestCall(path, body()).request()
                .followUp(to: "Done \(task)", from: template.traits, promptEnd: "")
            ahead = try template.prompt(#require(next))
            messages.append(#"{"role":"assistant","content":"Done \#(task)"}"#)
        }
    }

    private func check(_ history: RandomHistory, _ path: String, _ template: ServedTemplate) throws
    {
        func prompts(_ isKept: (RandomHistory.Item) -> Bool) throws -> [[UInt8]] {
            try history.requestCounts.map { count in
                let items = history.items[..<1] + history.items[1..<count].filter(isKept)
                return Array(try template.prompt(path, history.body(Array(items), for: path)).utf8)
            }
        }
        let all = try prompts { _ in true }
        let shown = Self.markers(in: all[all.count - 1][...])
        for item in history.items where !item.text.isEmpty && !shown.contains(item.text) {
            // Many templates drop the words around a call.
            if case .assistant(_, _, let calls) = item, !calls.isEmpty { continue }
            throw TestFailure(text: "\(item) is missing")
        }
        // Without later system messages, a template keeps as much of the prefix as it ever does.
        let plain = try prompts { if case .system = $0 { false } else { true } }
        for turn in 1..<all.count {
            let (kept, possible) = (Self.shared(all, turn), Self.shared(plain, turn))
            guard kept.isSuperset(of: possible) else {
                throw TestFailure(text: "turn \(turn) recomputes \(possible.subtracting(kept))")
            }
        }
    }

    /// The markers in the prefix that a turn's prompt shares with the one before.
    private static func shared(_ prompts: [[UInt8]], _ turn: Int) -> Set<String> {
        let (old, new) = (prompts[turn - 1], prompts[turn])
        var count = 0
        while count < min(old.count, new.count), old[count] == new[count] { count += 1 }
        return markers(in: new[..<count])
    }

    private static func markers(in prompt: ArraySlice<UInt8>) -> Set<String> {
        let parts = String(decoding: prompt, as: UTF8.self).components(separatedBy: "zq")
        return Set(parts.dropFirst().map { "zq" + $0.prefix(3) })
    }
}
