import Discovery
import Glibc
import Identity
import Platform
import Primitives
import Store
import Synchronization
import TestProcesses
import TestServer
import Testing

/// Tests that `bored model get` converts a model while it downloads, as a real process against a
/// mock Hugging Face server on loopback.
@Suite(.serialized, .built("bored")) struct StreamingGetTests {
    private typealias Hook = @Sendable (TestServer.Request) -> TestServer.Reply?

    private static let gguf = TinyModelFile(
        layerCount: 16, innerSize: 512, originalContextLength: 64
    ).bytes
    private let mesh: ProcessMesh
    private var source: String { mesh.data(7) + "/tiny" }
    private var data: String { mesh.data(1) }

    init() throws { mesh = try ProcessMesh(named: "stream") }

    /// Writes a repository's files to `source`, and serves them with their SHA-256 hashes.
    private func hub(_ files: [String: [UInt8]], hook: @escaping Hook = { _ in nil }) throws
        -> TestServer
    {
        try TestProcess.shell("mkdir -p \(source)")
        let entries = try files.map { name, bytes in
            let stream = unsafe fopen(source + "/" + name, "w")
            // The count is the buffer's size.
            unsafe fwrite(bytes, 1, bytes.count, stream)
            unsafe fclose(stream)
            let hash = try TestProcess.shell("sha256sum \(source)/\(name)").output.prefix(64)
            return #"{"rfilename":"\#(name)","lfs":{"sha256":"\#(hash)","size":\#(bytes.count)}}"#
        }
        let listing = #"{"id":"owner/tiny","siblings":[\#(entries.joined(separator: ","))]}"#
        return try TestServer { request in
            if request.path.contains("/api/") { return TestServer.Reply(listing) }
            let file = files[String(request.path.split(separator: "/").last ?? "")] ?? []
            return hook(request) ?? .file(file, for: request)
        }
    }

    private func get(from hub: TestServer, _ options: String = "") throws -> TestProcess.Outcome {
        try TestProcess.shell(
            "env -i HF_ENDPOINT=\(hub.address) HOME=\(mesh.data(8)) BORED_NO_LOCAL_DISCOVERY=1 "
                + "\(mesh.program) model get owner/tiny --json --data \(data) \(options)")
    }

    /// Checks that a download gave the same model as importing its files, and left nothing else but
    /// what it knows of its source.
    private func expectImport(_ run: TestProcess.Outcome) throws {
        let imported = try mesh.run(["model", "import", source, "--json", "--data", mesh.data(2)])
        #expect(run.code == 0 && imported.code == 0, "\(run.output) \(imported.output)")
        #expect(run.field("digest") == imported.field("digest"))
        let lists = try [data, mesh.data(2)].map {
            try TestProcess.shell(
                "cd \($0); find models ! -name '*.origin' ! -name '*.inputs' | sort")
        }
        #expect(lists[0].output == lists[1].output)
        #expect(unsafe access(data + "/downloads", F_OK) != 0)
    }

    @Test func `layers go to the circle as they arrive, and the model runs although nobody has it`()
        throws
    {
        try mesh.start(1, ["--name", "desk", "--memory", "3M"])
        var invitation = Invitation(swarm: .open(mesh.swarm), addresses: [try mesh.address(1)])
        invitation.circleSecret = DataDirectory.circleSecret(in: data)
        try mesh.start(3, ["--name", "laptop", "--memory", "3M", "--join", invitation.text])
        _ = try mesh.health(of: invitation.addresses[0]) { $0.field("nodeCount") == "2" }
        let run = try get(from: hub(["tiny.gguf": Self.gguf]), "--name tiny --spread")
        #expect(run.code == 0 && run.output.contains("laptop"), "\(run.output)")
        let own = try mesh.run(["model", "list", "--json", "--data", data]).output
        #expect(own.contains(#""pieces":17,"#) && !own.contains(#""piecesHere":17"#))
        let words = ["prompt", "hi", "--raw", "--seed", "1", "--max-tokens", "4", "--json"]
        let answer = try mesh.run(words + ["--model", "tiny", "--data", mesh.data(3)])
        let alone = try mesh.run(
            words + ["--model", source + "/tiny.gguf", "--alone", "--data", mesh.data(2)])
        #expect(answer.code == 0 && answer.field("ids") == alone.field("ids"), "\(answer.output)")
    }

    @Test func `a GGUF file is never on disk as a whole`() throws {
        let path = data + "/downloads/streams/owner--tiny--tiny.gguf/tiny/tiny.gguf"
        let peak = Atomic(0)
        let server = try hub(["tiny.gguf": Self.gguf]) { _ in
            var status = stat()
            // `status` outlives the call.
            _ = unsafe stat(path, &status)
            peak.max(Int(status.st_blocks) * 512, ordering: .relaxed)
            return nil
        }
        let run = try get(from: server, "--progress")
        try expectImport(run)
        #expect((1..<Self.gguf.count * 2 / 3).contains(peak.load(ordering: .relaxed)))
        let lines = run.output.split(separator: "\n").filter { $0.hasPrefix("{") }.dropLast()
        let end = #","totalBytes":\#(Self.gguf.count)}}"#
        #expect(!lines.isEmpty)
        #expect(lines.allSatisfy { $0.hasPrefix(#"{"progress":{"bytes":"#) && $0.hasSuffix(end) })
    }

    @Test func `a failed download resumes without fetching its finished pieces again`() throws {
        let isBroken = Atomic(true)
        let size = Self.gguf.count
        let server = try hub(["tiny.gguf": Self.gguf]) { request in
            let isLate = request.range(of: size)?.upperBound == size
            return isLate && isBroken.load(ordering: .relaxed) ? TestServer.Reply(403) : nil
        }
        #expect(try get(from: server).code == 1)
        // Another import cleans up the store in between.
        let other = try TinyModelFile().write(in: mesh)
        #expect(try mesh.run(["model", "import", other, "--name", "x", "--data", data]).code == 0)
        #expect(try mesh.run(["model", "remove", "x", "--data", data]).code == 0)
        // A piece that is gone, like one handed to another computer, is converted again.
        #expect(
            try TestProcess.shell("rm $(ls -S \(data)/models/imports/*/* | head -n 1)").code == 0)
        isBroken.store(false, ordering: .relaxed)
        let count = server.requests.count
        try expectImport(try get(from: server))
        let ranges = server.requests.dropFirst(count).compactMap { $0.range(of: size) }
        #expect(ranges.reduce(0) { $0 + $1.count } < size / 2)
    }

    @Test func `a file with a wrong hash leaves no model and no pieces`() throws {
        var wrong = TinyModelFile(innerSize: 512).bytes
        let right = wrong
        wrong[wrong.count / 2 / 4 * 4] ^= 1
        let server = try hub(["tiny.gguf": right]) { [wrong] in .file(wrong, for: $0) }
        let run = try get(from: server)
        #expect(run.code == 1 && run.output.contains("match its checksum"), "\(run.output)")
        #expect(try TestProcess.shell("find \(data) -type f -size +8k").output.isEmpty)
    }

    @Test(arguments: [true, false])
    func `shards give the same model whether or not the two ends are equal`(isEqual: Bool) throws {
        try expectImport(try get(from: try hub(Self.shards(hasEqualEnds: isEqual))))
    }

    /// A Llama directory that declares tied embeddings but stores both, with each layer's tensors
    /// spread over two shards, and a tensor that the import does not use.
    private static func shards(hasEqualEnds: Bool) -> [String: [UInt8]] {
        var tensors = [("model.embed_tokens", [128, 64]), ("lm_head", [128, 64])]
        for layer in 0..<4 {
            var own = ["q", "k", "v", "o"].map { ("self_attn.\($0)_proj", [64, 64]) }
            own += [("mlp.gate_proj", [768, 64]), ("mlp.up_proj", [768, 64])]
            own += [("mlp.down_proj", [64, 768]), ("input_layernorm", [64])]
            own += [("post_attention_layernorm", [64])]
            tensors += own.map { ("model.layers.\(layer).\($0)", $1) }
        }
        tensors += [("model.norm", [64]), ("unused", [512, 64])]
        var (headers, bodies): ([[String]], [[UInt8]]) = ([[], []], [[], []])
        for (index, (name, shape)) in tensors.enumerated() {
            let (shard, seed) = (index % 2, hasEqualEnds ? max(1, index) : index)
            let row = (0..<128).map { $0 % 2 == 0 ? UInt8(truncatingIfNeeded: seed + $0) : 0x2C }
            let start = bodies[shard].count
            for _ in 0..<shape.reduce(1, *) / 64 { bodies[shard] += row }
            headers[shard].append(
                #""\#(name).weight":{"dtype":"F16","shape":\#(shape),"#
                    + #""data_offsets":[\#(start),\#(bodies[shard].count)]}"#)
        }
        let configuration = """
            {"model_type":"llama","hidden_size":64,"num_hidden_layers":4,"vocab_size":128,
            "intermediate_size":768,"num_attention_heads":4,"max_position_embeddings":64,
            "rms_norm_eps":1e-5,"tie_word_embeddings":true}
            """
        let tokenizer = #"{"added_tokens":[],"model":{"type":"BPE","vocab":{"a":0},"merges":[]}}"#
        var files = [
            "config.json": Array(configuration.utf8), "tokenizer.json": Array(tokenizer.utf8),
        ]
        for shard in 0..<2 {
            let header = Array("{\(headers[shard].joined(separator: ","))}".utf8)
            let length = (0..<8).map { UInt8(truncatingIfNeeded: header.count >> (8 * $0)) }
            files["model-0000\(shard + 1)-of-00002.safetensors"] = length + header + bodies[shard]
        }
        return files
    }
}
