import Glibc
import JSON
import Platform
import Primitives
import Store
import TestFigures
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

    @Test func `a batch whose output is deleted stops, and does not succeed`() throws {
        let lines = (1...5_000).map { Self.line("r\($0)", "Hi") }
        let input = try write(lines.joined(separator: "\n"), to: "in")
        let run = try mesh.runAlone(
            """
            timeout 60 sh -c 'until [ -s out ]; do sleep 0.05; done; rm out' &
            bored batch \(input) --output out --at-once 1
            """)
        #expect(run.code == 1 && run.output.contains("deleted during the run"), "\(run.output)")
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
            "Line 2 of", "The custom_id 'a' is also on line 1", "must be an object, not an array",
            "needs a \"method\"",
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

    @Test func `shards, compressed files and arrays are one input`() throws {
        let lines =
            Array(Self.questions.prefix(3)) + [Self.line("7", "Hi").replacing("\"7\"", with: "7")]
        #expect(
            try mesh.run(batch(write(lines.joined(separator: "\r"), to: "in"), "one")).code == 0)
        try Files.makeDirectory(folder + "/shards")
        _ = try write("[" + lines[..<2].joined(separator: ",") + "]", to: "shards/1.json")
        let second = try write(lines[2...].joined(separator: "\n"), to: "shards/2.jsonl")
        try #require(TestProcess.shell(#"gzip "$0""#, [second]).code == 0)
        for _ in 1...2 { #expect(try mesh.run(batch(folder + "/shards", "shards/two")).code == 0) }
        #expect(try results("shards/two") == results("one") && results("one").count == 4)
    }

    @Test func `a dry run finds unknown models and invalid bodies, and writes nothing`() throws {
        let good = Self.line("a", "Hi")
        for (line, code, words) in [
            (good, 0, "1 request for boredling"),
            (good.replacing("boredling", with: "gpt-4o"), 1, "--model NAME"),
            (good.replacing(":8", with: ":-5"), 1, "1 request would fail"),
        ] {
            let run = try mesh.run(batch(write(line, to: "in"), "out", ["--dry-run"]))
            #expect(run.code == code && run.output.contains(words), "\(run.output)")
        }
        #expect(Files.byteCount(folder + "/out") == nil)
    }

    @Test func `only repaired and changed requests run again, even after an older release`() throws
    {
        var lines = Array(Self.questions.prefix(4))
        lines[0].replace(":8", with: ":-5")
        #expect(
            try mesh.run(batch(write(lines.joined(separator: "\n"), to: "in"), "out")).code == 1)
        // The mark shows which results are kept.
        let edit = #"sed -i 's/,"fingerprint":"[0-9a-f]*"/,"old":true/' "$0""#
        try #require(TestProcess.shell(edit, [folder + "/out"]).code == 0)
        (lines[0], lines[1]) = (Self.questions[0], Self.line("r2", "Hi"))
        let run = try mesh.run(batch(write(lines.joined(separator: "\n"), to: "in"), "out"))
        #expect(run.code == 0, "\(run.output)")
        #expect(
            try results("out").count == 4 && results("out").count { $0.contains("\"old\"") } == 2)
        #expect(try results("out.outdated").map { $0.contains("\"r2\"") } == [true])
    }

    @Test func `a result counts no longer if an older release ignored one of its settings`() throws
    {
        let settings = [#""min_tokens":2"#, #""regex":"a+""#, #""stop_token_ids":[9]"#, #""n":1"#]
        let lines = zip(Self.questions, settings).map {
            $0.replacing(#""body":{"#, with: #""body":{\#($1),"#)
        }
        let plain = Self.questions.dropFirst(lines.count).prefix(4)
        let words = try batch(write((lines + plain).joined(separator: "\n"), to: "in"), "out")
        try #require(mesh.run(words).code == 0)
        // In 0.2.0, all had the fingerprint of a plain request.
        let edit = #"""
            f=$(grep '"r4"' "$0" | grep -o '"fingerprint":"[0-9a-f]*"')
            sed -i "s/\"fingerprint\":\"[0-9a-f]*\"/$f/" "$0"
            """#
        try #require(TestProcess.shell(edit, [folder + "/out"]).code == 0)
        #expect(try mesh.run(words).code == 0)
        #expect(try results("out").count == 8 && results("out.outdated").count == 3)
    }

    @Test func `a file that a tool has rewritten keeps its results`() throws {
        func run(_ bodies: [String]) throws -> [String] {
            let lines = bodies.enumerated().map {
                #"{"custom_id":"r\#($0)","method":"POST","url":"/v1/chat/completions","#
                    + #""body":{\#($1)}}"#
            }
            let run = try mesh.run(batch(write(lines.joined(separator: "\n"), to: "in"), "out"))
            #expect(run.code == 0, "\(run.output)")
            return try String(decoding: FileBytes.read(folder + "/out"), as: UTF8.self)
                .split(separator: "\n").map(String.init).sorted()
        }
        let start = #""model":"boredling","max_tokens":4,"temperature":1.0,"messages":"#
        let usual = start + #"[{"role":"user","content":"é"}]"#
        func schema(_ members: String) -> String {
            usual + #","guided_json":{"properties":{\#(members)}}"#
        }
        let before = try run([usual, usual, usual, schema(#""a":{},"b":{}"#)])
        let after = try run([
            usual.replacing(",", with: " , "),
            usual.replacing("1.0", with: "1").replacing("é", with: #"\u00e9"#),
            #""stop":null,"messages":[{"content":"é","role":"user"}],"temperature":1,"#
                + #""max_tokens":4,"model":"boredling""#, schema(#""b":{},"a":{}"#),
        ])
        #expect(after.count == 4 && Set(after).intersection(before).count == 3)
        #expect(try results("out.outdated").map { $0.contains("\"r3\"") } == [true])
    }

    @Test func `results that are stored under the text of their lines are kept`() throws {
        let lines = Array(Self.questions.prefix(2))
        let input = try write(lines.joined(separator: "\n"), to: "in")
        try #require(try mesh.run(batch(input, "out")).code == 0)
        // Older releases took both IDs from the line, as the completion's still is.
        let edit = #"sed -Ei 's/batch_req_\w+(.*chatcmpl-)(\w+)/batch_req_\2\1\2/' "$0""#
        try #require(TestProcess.shell(edit, [folder + "/out"]).code == 0)
        let before = try results("out")
        let run = try mesh.run(batch(input, "out"))
        #expect(run.code == 0 && run.output.contains("2 done before"), "\(run.output)")
        #expect(try results("out") == before)
    }

    @Test func `the first pass names the fields that are ignored`() throws {
        let lines = Self.questions.prefix(2).map {
            $0.replacing("max_tokens", with: "max_token").replacing(
                #""url""#, with: #""seed":1,"url""#)
        }
        let run = try mesh.run(
            batch(write(lines.joined(separator: "\n"), to: "in"), "out", ["--dry-run"]))
        let output = run.output.split(whereSeparator: \.isWhitespace).joined(separator: " ")
        #expect(run.code == 0 && output.contains("seed outside body is ignored in 2 requests"))
        #expect(output.contains("max_token is ignored in 2") && output.contains("mean max_tokens?"))
    }

    @Test(.slow, arguments: UInt64(1)...3)
    func `after any change, a resumed run equals a fresh one or refuses`(seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        func newLine(_ id: Int) -> String {
            let line = Self.line("r\(id)", "Count to \(random.next() % 50).")
            switch random.next() % 6 {
            case 0: return line.replacing(":8", with: ":-5")
            case 1, 2: return line.replacing("boredling", with: "tiny")
            default: return line
            }
        }
        func importModel(layerCount: Int) throws {
            _ = try mesh.run(["model", "remove", "tiny", "--data", folder])
            let file = try TinyModelFile(
                layerCount: layerCount, chatTemplate: "{{ messages[0].content }}"
            ).write(in: mesh)
            try #require(
                mesh.run(["model", "import", file, "--name", "tiny", "--data", folder]).code == 0)
        }
        try importModel(layerCount: 1)
        let choices = [[], ["--model", "tiny"], ["--activations", "q8"], ["--at-once", "1"]]
        var (lines, options, resumedCount) = ((0..<8).map(newLine), choices[0], 0)
        for step in 1...12 {
            let index = Int.random(in: lines.indices, using: &random)
            switch random.next() % 6 {
            case 0: lines.append(newLine(100 + step))
            case 1: lines[index].replace("Count", with: "Count up")
            case 2: lines = Array(lines.shuffled(using: &random).suffix(max(4, lines.count - 1)))
            case 3: lines = lines.map { $0.replacing(":-5", with: ":8") }
            case 4: options = choices[index % choices.count]
            default: try importModel(layerCount: 1 + step % 3)
            }
            let (input, path) = (
                try write(lines.joined(separator: "\n"), to: "in"), folder + "/out"
            )
            let before = try? FileBytes.read(path)
            let run = try mesh.run(batch(input, "out", options))
            guard !run.output.contains("Use a different --output") else {
                #expect(try run.code == 1 && FileBytes.read(path) == before)
                try Files.remove(path)
                continue
            }
            if run.output.contains("done before") { resumedCount += 1 }
            #expect(try mesh.run(batch(input, "fresh\(step)", options)).code == run.code)
            #expect(
                try results("out") == results("fresh\(step)")
                    && results("out").count == lines.count, "step \(step): \(run.output)")
            // A run that is killed leaves some start of its output.
            let size = Files.byteCount(path) ?? 0
            #expect(
                unsafe truncate(path, size * Int.random(in: 50...100, using: &random) / 100) == 0)
        }
        #expect(resumedCount > 0)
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
