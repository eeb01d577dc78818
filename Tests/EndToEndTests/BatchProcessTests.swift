import Glibc
import JSON
import Platform
import Primitives
import Store
import TestProcesses
import Testing

/// Tests `bored batch` on realistic input files.
@Suite(.serialized, .built("bored")) struct BatchProcessTests {
    private let mesh: ProcessMesh
    private let folder: String

    init() throws {
        mesh = try ProcessMesh(named: "batch")
        folder = try DataDirectory(mesh.clientData).path
    }

    private static func line(_ id: String, _ text: String) -> String {
        #"{"custom_id":"\#(id)","method":"POST","url":"/v1/chat/completions","body":{"model":"#
            + #""boredling","max_tokens":8,"stream":true,"messages":[{"role":"user","content":"#
            + #""\#(text)"}]}}"#
    }

    private static let questions = (1...20).map { line("r\($0)", "Tell me about \($0) cars.") }

    private func write(_ text: String, to name: String) throws -> String {
        let path = folder + "/" + name
        guard let file = unsafe fopen(path, "w") else { throw SystemError(code: errno, call: path) }
        // The file stays open until the function returns, and the string is null-terminated.
        defer { unsafe fclose(file) }
        _ = unsafe fputs(text, file)
        return path
    }

    private func batch(_ input: String, _ output: String, _ extra: [String] = []) -> [String] {
        ["batch", input, "--output", folder + "/" + output, "--alone", "--data", folder] + extra
    }

    /// The result lines in request order, without their timestamps.
    private func results(_ name: String) throws -> [String] {
        let bytes = try FileBytes.read(folder + "/" + name)
        return String(decoding: bytes, as: UTF8.self).split(separator: "\n").map { line in
            let parts = line.split(separator: "\"created\":", maxSplits: 1)
            return String(parts[0] + (parts.count > 1 ? parts[1].drop { $0.isNumber } : ""))
        }.sorted()
    }

    @Test func `a batch that was killed goes on, with nothing lost and nothing twice`() throws {
        let input = try write(Self.questions.joined(separator: "\n"), to: "in.jsonl")
        let whole = try mesh.run(batch(input, "whole.jsonl"))
        #expect(whole.code == 0 && whole.output.contains("20 requests completed"))
        let expected = try results("whole.jsonl")
        #expect(expected.count == 20)

        let killed = try mesh.begin(batch(input, "parts.jsonl", ["--at-once", "2"]))
        let place = folder + "/parts.jsonl"
        try killed.wait { Files.byteCount(place) ?? 0 >= 1_000 }
        killed.kill()
        // Simulate a last line that the interruption truncated.
        let byteCount = try FileBytes.read(place).count
        #expect(unsafe truncate(place, off_t(byteCount - 20)) == 0)
        let rest = try mesh.run(batch(input, "parts.jsonl"))
        #expect(rest.code == 0, "\(rest.output)")
        #expect(try results("parts.jsonl") == expected)
        let again = try mesh.run(batch(input, "parts.jsonl"))
        #expect(again.code == 0 && again.output.contains("20 requests completed"))
        #expect(try results("parts.jsonl") == expected)
    }

    @Test func `files from other systems give the results of clean ones`() throws {
        let lines = Array(Self.questions.prefix(3))
        let clean = try write(lines.joined(separator: "\n") + "\n", to: "clean.jsonl")
        let other = try write(
            "\u{FEFF}" + lines.joined(separator: "\r\n\r\n") + "\r\n ", to: "other.jsonl")
        #expect(try mesh.run(batch(clean, "one.jsonl")).code == 0)
        #expect(try mesh.run(batch(other, "two.jsonl")).code == 0)
        #expect(try results("one.jsonl") == results("two.jsonl"))
        #expect(try mesh.run(batch(other, "one.jsonl")).code == 0)
    }

    @Test func `lines that can't be asked are named before anything runs`() throws {
        let good = Self.line("a", "Hi")
        let input = try write(
            [good, "{\"a\":", good, "[1]", #"{"custom_id":"b"}"#].joined(separator: "\n"),
            to: "bad.jsonl")
        let run = try mesh.run(batch(input, "none.jsonl"))
        #expect(run.code == 1)
        for words in [
            "line 2 is not valid JSON", "line 3 repeats the custom_id \"a\" from line 1",
            "line 4 is an array of 1 values, not an object", "line 5 has no \"method\"",
            "has 4 invalid lines",
        ] { #expect(run.output.contains(words), "\(run.output)") }
        #expect(try results("none.jsonl").isEmpty)
    }

    @Test func `a request's own mistake is its result, and the others are answered`() throws {
        let wrong = Self.line("wrong", "Hi").replacing(
            "\"max_tokens\":8", with: "\"temperature\":\"hot\"")
        let input = try write(wrong + "\n" + Self.line("right", "Hi"), to: "in.jsonl")
        let run = try mesh.run(batch(input, "out.jsonl"))
        #expect(run.code == 1 && run.output.contains("2 requests completed, 1 with an error"))
        let lines = try results("out.jsonl")
        let result = try #require(lines.first { $0.contains("\"custom_id\":\"wrong\"") })
        let json = try JSONValue(parsing: Array(result.utf8))
        #expect(json["response"]?["status_code"]?.integer == 400)
        #expect(json["response"]?["body"]?["error"]?["message"]?.string != nil)
        #expect(json["error"] == .null)
    }

    @Test func `results of another input, and files with something else, are left alone`() throws {
        let input = try write(Self.line("a", "Hi"), to: "in.jsonl")
        #expect(try mesh.run(batch(input, "out.jsonl")).code == 0)
        let before = try results("out.jsonl")
        let changed = try write(Self.line("a", "Hello"), to: "changed.jsonl")
        let run = try mesh.run(batch(changed, "out.jsonl"))
        #expect(run.code == 1 && run.output.contains("Use a different --output"), "\(run.output)")
        #expect(try results("out.jsonl") == before)
        let onto = try mesh.run(batch(input, "changed.jsonl"))
        #expect(onto.code == 1 && onto.output.contains("is not a bored batch result"))
        #expect(try results("changed.jsonl") == [Self.line("a", "Hello")])
    }

    @Test func `two chains that share no node agree on every answer`() throws {
        try mesh.start(1)
        let peer = try mesh.address(1)
        try mesh.start(2, peer: peer)
        _ = try mesh.health(of: peer) { $0.output.contains("\"holders\":[2,2,2,2,2,2]") }
        let input = try write(Self.questions.prefix(3).joined(separator: "\n"), to: "in.jsonl")
        let run = try mesh.run([
            "batch", input, "--output", folder + "/twice.jsonl", "--twice", "--peer",
            peer.description, "--swarm", mesh.swarm, "--data", folder,
        ])
        #expect(run.code == 0, "\(run.output)")
        #expect(try mesh.run(batch(input, "alone.jsonl")).code == 0)
        #expect(try results("twice.jsonl") == results("alone.jsonl"))
    }
}
