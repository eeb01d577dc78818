import Discovery
import Glibc
import Identity
import JSON
import Platform
import Primitives
import Store
import Tasks
import Tensors
import TestProcesses
import Testing

/// Tests `bored train`, alone and on a mesh of real processes.
@Suite(.serialized, .built("bored")) struct TrainingProcessTests {
    private let mesh: ProcessMesh
    private let examples: String

    init() throws {
        mesh = try ProcessMesh(named: "train")
        try mesh.importTinyModel(TinyModelFile(layerCount: 2), into: [mesh.clientData])
        examples = try mesh.clientFile(
            "texts.jsonl",
            ProcessMesh.passages(40).map { #"{"text":"\#($0)"}"# }.joined(separator: "\n"))
    }

    private func path(_ name: String) -> String { mesh.clientData + "/" + name }

    private func train(
        _ model: String = "tiny", on file: String? = nil, to output: String, steps: Int,
        _ more: [String] = []
    ) -> [String] {
        ["train", model, "--examples", file ?? examples, "--output", path(output)]
            + [
                "--steps", "\(steps)", "--seed", "7", "--json", "--data", mesh.clientData,
                "--no-local-discovery",
            ] + more
    }

    private func hash(_ run: TestProcess.Outcome) throws -> String {
        try #require(run.code == 0, "\(run.output)")
        return try #require(run.field("sha256"))
    }

    /// Starts single-threaded workers with their own options, and returns those to reach them.
    private func startWorkers(_ options: [[String]]) throws -> [String] {
        try mesh.importTinyModel(TinyModelFile(layerCount: 2), into: options.indices.map(mesh.data))
        let usual = ["--threads", "1", "--no-local-discovery", "--no-port-mapping"]
        for (index, own) in options.enumerated() {
            try mesh.start(index, peer: index == 0 ? nil : try mesh.address(0), usual + own)
        }
        for index in options.indices { _ = try mesh.address(index) }
        return ["--peer", try mesh.address(0).description, "--swarm", mesh.swarm, "--wait", "240"]
    }

    /// Waits until a running command's output meets a condition.
    private func wait(for client: TestProcess, until isMet: (String) -> Bool) throws {
        try client.wait(within: .minutes(3)) { isMet(client.output) }
    }

    @Test func `mixed nodes give the adapter that one computer gives, though one dies`() throws {
        let expected = try hash(mesh.run(train(to: "alone", steps: 150, ["--alone"])))
        // The slow scalar node is the first to be killed.
        let levels: [KernelLevel] = [
            .detected, .scalar, KernelLevel.avx2.isSupported ? .avx2 : .neon,
        ]
        let way = try startWorkers(
            levels.map { ["--kernel", $0.isSupported ? $0.rawValue : "scalar"] })
        let words = train(to: "peers", steps: 150, way + ["--peers-only"])
        let client = try mesh.begin(words)
        try wait(for: client) { output in
            let lines = output.split(separator: "\n").compactMap {
                try? JSONValue(parsing: Array($0.utf8))
            }
            return Set(lines.flatMap { $0["workers"]?.array ?? [] }.map(\.string)).count == 3
        }
        mesh.kill(1)
        client.send(SIGINT)
        let interrupted = client.finish()
        #expect(interrupted.code == 130, "\(interrupted.output)")
        #expect(Files.byteCount(path("peers/adapter_model.safetensors")) != nil)
        let second = try mesh.begin(words)
        try wait(for: second) { $0.contains("\"workers\"") }
        mesh.kill(2)
        let resumed = second.finish()
        #expect(try hash(resumed) == expected && resumed.field("resumedCount") != "0")
        #expect(!resumed.output.contains("this computer"))
        for name in ["adapter.gguf", "loss.csv", "checkpoint"] {
            #expect(
                try FileBytes.read(path("peers/" + name)) == FileBytes.read(path("alone/" + name)))
        }
    }

    @Test func `a node of the circle downloads the model that it is asked to train`() throws {
        let expected = try hash(mesh.run(train(to: "alone", steps: 3, ["--alone"])))
        try mesh.start(
            0, peer: nil, ["--threads", "1", "--no-local-discovery", "--no-port-mapping"])
        let way = [
            "--peers-only", "--peer", try mesh.address(0).description, "--swarm", mesh.swarm,
        ]
        let stranger = try mesh.run(train(to: "peers", steps: 3, way + ["--wait", "3"]))
        #expect(stranger.code == 1 && stranger.output.contains("whole model"), "\(stranger.output)")
        var invitation = Invitation(swarm: .open(mesh.swarm), addresses: [try mesh.address(0)])
        invitation.circleSecret = DataDirectory.circleSecret(in: mesh.data(0))
        let member = ["--peers-only", "--join", invitation.text]
        #expect(try hash(mesh.run(train(to: "peers", steps: 3, member))) == expected)
    }

    @Test func `examples that don't fit in memory are refused`() throws {
        let run = try TestProcess.shell(
            """
            yes '{"text":"\(ProcessMesh.passages(1)[0])"}' | head -n 400000 > "$1/many.jsonl"
            # The first use imports the model, with as many buffers as its threads happen to fill.
            "$0" prompt Hi --alone --max-tokens 1 --data "$1" > /dev/null
            ulimit -d 65536
            "$0" train boredling --examples "$1/many.jsonl" --dry-run --data "$1"
            """, [mesh.program, mesh.clientData])
        #expect(run.code == 1 && run.output.contains("MiB of memory"), "\(run.output)")
    }

    @Test func `validation examples that would be trained on stop a run`() throws {
        let run = try mesh.run(train(to: "out", steps: 1, ["--alone", "--validation", examples]))
        #expect(run.code == 1 && run.output.contains("hide overfitting"), "\(run.output)")
    }

    @Test func `a second worker exposes a plausible but wrong gradient`() throws {
        let options = ["--held-out", "0"]
        let expected = try hash(mesh.run(train(to: "alone", steps: 12, options + ["--alone"])))
        let way = try startWorkers([[], []]) + ["--check", "twice", "--threads", "1"]
        // A loss of zero, and the adapter in place of its gradient.
        let verdict = try mesh.convictLiar(
            through: try mesh.address(0),
            lie: { Array(repeating: 0, count: 8) + $0.inputs[0].bytes }
        ) { round in
            let actual = try hash(mesh.run(train(to: "\(round)", steps: 12, options + way)))
            #expect(actual == expected)
        }
        #expect(verdict == "lied")
    }

    @Test func `a node takes no task beyond the memory that it lends`() throws {
        // Without --model, the built-in model would take some of that memory a moment later.
        let way = try startWorkers([["--memory", "1M", "--model", "tiny"]])
        let refused = try mesh.run(train(to: "out", steps: 2, way + ["--peers-only"]))
        #expect(refused.code == 1 && refused.output.contains("offers 1 MiB"), "\(refused.output)")
        let expected = try hash(mesh.run(train(to: "alone", steps: 2, ["--alone"])))
        #expect(try hash(mesh.run(train(to: "out", steps: 2, way))) == expected)
    }

    @Test func `the merged model has learned its chats`() throws {
        let chat =
            #"{"messages":[{"role":"user","content":"Who are you?"},"#
            + #"{"role":"assistant","content":"A purple teapot."}]}"#
        let data = ["--data", mesh.clientData]
        let trained = try mesh.run(
            ["train", "boredling", "--examples", try mesh.clientFile("chats.jsonl", chat)]
                + ["--output", path("out"), "--steps", "30", "--learning-rate", "0.005"] + data)
        try #require(trained.code == 0, "\(trained.output)")
        #expect(trained.output.contains("bored model import boredling --adapter"))
        #expect(try FileBytes.read(path("out/loss.svg")).starts(with: "<svg".utf8))
        let merged = try mesh.run(
            ["model", "import", "boredling", "--adapter", path("out"), "--name", "mine"] + data)
        try #require(merged.code == 0, "\(merged.output)")
        for (model, hasLearned) in [("mine", true), ("boredling", false)] {
            let run = try mesh.run(
                ["prompt", "Who are you?", "--model", model, "--temperature", "0", "--alone"] + data
            )
            #expect(run.output.contains("A purple teapot.") == hasLearned, "\(run.output)")
        }
    }

    @Test func `mistakes are reported before any work, with their remedy`() throws {
        func check(_ words: [String], _ code: Int32, _ parts: String...) throws {
            let run = try mesh.run(words)
            #expect(run.code == code && parts.allSatisfy(run.output.contains), "\(run.output)")
            #expect(!run.output.contains("\"loss\""))
        }
        let broken = try mesh.clientFile("bad.jsonl", "{\"text\":\"one\"}\n{\"text\":\n")
        try check(train(on: broken, to: "a", steps: 1), 1, "Line 2", "--skip-bad-lines")
        try check(train(on: path("none"), to: "a", steps: 1), 1, "No such file")
        try check(train(to: "a", steps: 1, ["--targets", "q_proj,lm_head"]), 64, "down_proj")
        try check(train(to: "a", steps: 1, ["--tasks", "9"]), 64, "--batch-size")
        try check(train(to: "a", steps: 1, ["--peers-only"]), 64, "needs a mesh")
        try check(train(to: "a", steps: 999, ["--local-steps", "999"]), 1, "fewer --local-steps")
        #expect(!Files.isDirectory(path("a")))
        let done = try hash(mesh.run(train(to: "a", steps: 2)))
        let again = try mesh.run(train(to: "a", steps: 2))
        #expect(try hash(again) == done && again.field("resumedCount") == "2")
        try check(train(to: "a", steps: 3), 1, "a different run, with --steps 2.")
        var bytes = try FileBytes.read(path("a/checkpoint"))
        bytes[bytes.count / 2] ^= 1
        try Files.write(bytes, to: path("a/checkpoint"))
        try check(train(to: "a", steps: 2), 1, "damaged")
        try Files.remove(path("a/checkpoint"))
        try check(train(to: "a", steps: 2), 1, "already has an adapter")
        let experts = try TinyModelFile(layerCount: 1, expertCount: 4).write(in: mesh)
        try check(train(experts, to: "b", steps: 1), 1, "mixture-of-experts")
    }

    @Test func `a diverging run stops with advice, and frees its directory`() throws {
        // With the larger alpha, the activations overflow and the model predicts nothing at all.
        let known = try mesh.clientFile(
            "known.jsonl", #"{"text":"A mesh is a group of computers that work together."}"#)
        for (file, alpha) in [(known, "16"), (examples, "4096")] {
            let options = ["--batch-size", "2", "--learning-rate", "1", "--alpha", alpha]
            let run = try mesh.run(train("boredling", on: file, to: "out", steps: 60, options))
            #expect(run.code == 1 && run.output.contains("diverged"), "\(run.output)")
            #expect(run.output.contains("--learning-rate 0.0005"))
            #expect(Files.byteCount(path("out/adapter.gguf")) == nil)
        }
        #expect(try mesh.run(train(to: "out", steps: 1)).code == 0)
    }

    @Test func `a run shows its losses to the web UI, and locks its directory`() throws {
        let client = try mesh.begin(train(to: "out", steps: 1_000_000, ["--threads", "1"]))
        defer {
            client.kill()
            _ = client.finish()
        }
        try wait(for: client) { _ in
            let status = try? JSONValue(parsing: FileBytes.read(path("jobs/0.json")))
            return status?["trainingLoss"]?.array?.isEmpty == false
                && status?["heldOutLoss"]?.array?.count == 1
                && status?["kind"]?.string == "training"
        }
        #expect(try mesh.run(train(to: "out", steps: 1)).output.contains("Another bored train"))
    }
}

extension ProcessMesh {
    /// Imports a model under the name `tiny` into data directories.
    func importTinyModel(_ file: TinyModelFile, into folders: [String]) throws {
        let path = try file.write(in: self)
        for folder in folders {
            let run = try run(["model", "import", path, "--name", "tiny", "--data", folder])
            try #require(run.code == 0, "\(run.output)")
        }
    }
}
