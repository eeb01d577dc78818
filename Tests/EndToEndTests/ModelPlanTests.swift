import Glibc
import JSON
import Platform
import Primitives
import TestProcesses
import TestServer
import Testing

/// Tests `bored model plan`, and the same checks in `bored model get`, as real processes against a
/// mock Hugging Face server on loopback.
@Suite(.serialized, .built("bored")) struct ModelPlanTests {
    private let mesh: ProcessMesh
    /// Zeros that make a file too large to download just for its header.
    private let padding = [UInt8](repeating: 0, count: 4 << 20)

    init() throws { mesh = try ProcessMesh(named: "plan") }

    private func hub(_ files: [String: [UInt8]], hasRanges: Bool = true) throws -> TestServer {
        let entries = files.map { #"{"rfilename":"\#($0.key)","size":\#($0.value.count)}"# }
        let listing = #"{"id":"owner/tiny","siblings":[\#(entries.joined(separator: ","))]}"#
        return try TestServer { request in
            if request.path.contains("/api/") { return TestServer.Reply(listing) }
            let file = files[String(request.path.split(separator: "/").last ?? "")] ?? []
            return hasRanges ? .file(file, for: request) : TestServer.Reply(200, [], file)
        }
    }

    /// Runs `bored model` in a swarm without nodes, unless the arguments name a peer.
    private func model(_ hub: TestServer?, _ words: String, memory: String = "1G") throws
        -> TestProcess.Outcome
    {
        let variables = [
            "HF_ENDPOINT=" + (try hub?.address ?? BoundSocket().address), "HOME=" + mesh.data(8),
            "BORED_DATA=" + mesh.clientData, "BORED_SWARM=" + mesh.swarm, "BORED_THREADS=1",
            "BORED_NO_LOCAL_DISCOVERY=1", "BORED_MEMORY=" + memory,
        ]
        let arguments = ["-i"] + variables + [mesh.program, "model"]
        return try TestProcess.run(
            "/usr/bin/env", arguments + words.split(separator: " ").map { "\($0)" })
    }

    private func json(_ run: TestProcess.Outcome) throws -> JSONValue {
        let line = run.output.split(separator: "\n").last { $0.hasPrefix("{") }
        return try JSONValue(parsing: Array(try #require(line, "\(run.output)").utf8))
    }

    /// The most bytes of a weight file that any request asked for.
    private func largestRequest(to hub: TestServer) -> Int {
        hub.requests.filter { $0.path.hasSuffix(".gguf") || $0.path.hasSuffix(".safetensors") }
            .map { $0.range(of: .max)?.upperBound ?? .max }.max() ?? 0
    }

    /// A GGUF file without tensors that is one part of a split model.
    private func shard(of count: UInt8) -> [UInt8] {
        let key = Array("split.count".utf8)
        let zeros = [UInt8](repeating: 0, count: 7)
        let parts: [[UInt8]] = [
            Array("GGUF".utf8), [3, 0, 0, 0, 0], zeros, [1], zeros, [UInt8(key.count)], zeros, key,
            [0, 0, 0, 0, count],
        ]
        return parts.flatMap { $0 }
    }

    @Test func `a long header and the RoPE tables give the sizes of the import`() throws {
        let template = String(repeating: "x", count: 300_000)
        var file = TinyModelFile(originalContextLength: 64, chatTemplate: template)
        file.expertCount = 4
        let server = try hub(["tiny.gguf": file.bytes + padding])
        let run = try model(server, "plan owner/tiny --json")
        let plan = try json(run)
        #expect(run.code == 0 && plan["tokensPerSecond"]?.number ?? 0 > 0, "\(run.output)")
        #expect(largestRequest(to: server) == 512 << 10)
        let imported = try json(try model(server, "get owner/tiny --name tiny --json"))
        #expect(plan["bytes"] == imported["bytes"])
        #expect(try json(try model(nil, "plan tiny --json"))["bytes"] == imported["bytes"])
    }

    @Test func `a split model is read from all of its parts`() throws {
        // The first part is the whole tiny model, with one more metadata key.
        var first = TinyModelFile().bytes
        let extra = Array(shard(of: 2)[24...])
        let filler: [UInt8] = [27, 0, 0, 0, 0, 0, 0, 0] + Array(repeating: 120, count: 27)
        first.insert(contentsOf: extra + filler + [0, 0, 0, 0, 0], at: 24)
        first[16] += 2
        let server = try hub([
            "tiny-00001-of-00002.gguf": first + padding, "tiny-00002-of-00002.gguf": shard(of: 2),
            "tiny.gguf": padding,
        ])
        let run = try model(server, "plan owner/tiny")
        #expect(run.code == 0 && server.requests.count == 3, "\(run.output)")
    }

    @Test func `the quantization that fits is recommended`() throws {
        let server = try hub([
            "tiny-F32.gguf": TinyModelFile().bytes,
            "tiny-Q8_0.gguf": TinyModelFile(usesQ8: true).bytes,
            "tiny-Q2_K.gguf": TinyModelFile(namedArchitecture: "novel").bytes,
        ])
        let run = try model(server, "plan owner/tiny", memory: "200K")
        #expect(run.code == 0 && run.output.contains("Q2_K can't be used"), "\(run.output)")
        #expect(run.output.contains("Recommended: bored pull owner/tiny:Q8_0"))
        let none = try model(server, "plan owner/tiny --json", memory: "50K")
        let plan = try json(none)
        #expect(none.code == 1 && plan["recommended"] == nil, "\(none.output)")
        #expect(plan["quantisations"]?.array?.count == 3 && plan["missingBytes"]?.integer != 0)
    }

    @Test func `a plan says how long a context fits`() throws {
        let path = try TinyModelFile().write(in: mesh)
        let plan = try json(try model(nil, "plan \(path) --json", memory: "1G"))
        let count = try #require(plan["usableContextLength"]?.integer)
        let run = try model(nil, "plan \(path)", memory: "1G")
        #expect(run.output.contains("memory for all \(count) tokens"), "\(run.output)")
    }

    @Test func `layers are spread over the nodes of a mesh`() throws {
        let path = try TinyModelFile(innerSize: 1_024).write(in: mesh)
        let options = ["--memory", "1M", "--no-local-discovery", "--no-port-mapping"]
        try mesh.start(1, options)
        let peer = try mesh.address(1)
        let words = "plan \(path) --json --peer \(peer)"
        let short = try model(nil, words)
        #expect(short.code == 1 && short.field("alone") == "false", "\(short.output)")
        try mesh.start(2, peer: peer, options)
        _ = try mesh.health(of: peer) { $0.field("nodeCount") == "2" }
        let run = try model(nil, words)
        let layers = try json(run)["stages"]?.array?.map { $0["layers"]?.array?.map(\.integer) }
        #expect(run.code == 0 && layers == [[0, 2], [2, 4]], "\(run.output)")
    }

    @Test func `only another computer's speed is called assumed`() throws {
        let path = try TinyModelFile().write(in: mesh)
        try mesh.start(1, ["--memory", "1G", "--no-local-discovery", "--no-port-mapping"])
        let words = "plan \(path) --peer \(try mesh.address(1))"
        let remote = try model(nil, words)
        #expect(remote.code == 0 && remote.output.contains("speed assumed"), "\(remote.output)")
        let local = try model(nil, words + " --data \(mesh.data(1))")
        #expect(local.code == 0 && local.output.contains("notes"), "\(local.output)")
        #expect(!local.output.contains("speed assumed"), "\(local.output)")
    }

    @Test(arguments: ["plan", "get"])
    func `an unsupported architecture is refused before its weights`(command: String) throws {
        let header = #"{"w":{"dtype":"F16","shape":[2048,1024],"data_offsets":[0,4194304]}}"#
        let length: [UInt8] = [UInt8(header.utf8.count), 0, 0, 0, 0, 0, 0, 0]
        let configuration = #"{"model_type":"novel","hidden_size":64,"num_hidden_layers":4}"#
        let tokenizer = #"{"added_tokens":[],"model":{"type":"BPE","vocab":{"a":0},"merges":[]}}"#
        let folder = [
            "config.json": Array(configuration.utf8), "tokenizer.json": Array(tokenizer.utf8),
            "model.safetensors": length + Array(header.utf8) + padding,
        ]
        let single = ["tiny.gguf": TinyModelFile(namedArchitecture: "novel").bytes + padding]
        for files in [folder, single] {
            let server = try hub(files)
            let run = try model(server, command + " owner/tiny")
            #expect(run.code == 1 && run.output.contains("'novel'"), "\(run.output)")
            #expect(largestRequest(to: server) == 256 << 10)
        }
    }

    @Test func `a model that does not fit is downloaded with a warning`() throws {
        let server = try hub(["tiny.gguf": TinyModelFile().bytes + padding])
        let run = try model(server, "get owner/tiny", memory: "100K")
        #expect(run.code == 0 && run.output.hasPrefix("Warning: "), "\(run.output)")
        #expect(!(try model(server, "get owner/tiny").output.contains("Warning")))
    }

    @Test func `a server without ranges allows a download but no plan`() throws {
        let server = try hub(["tiny.gguf": TinyModelFile().bytes + padding], hasRanges: false)
        let plan = try model(server, "plan owner/tiny")
        #expect(plan.code == 2 && plan.output.contains("range requests"), "\(plan.output)")
        #expect(try model(server, "get owner/tiny").code == 0)
    }
}
