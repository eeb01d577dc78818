import Adapters
import Platform
import Primitives
import Store
import TestProcesses
import TestServer
import Testing
import Transformers
import Wire

/// Tests `bored model import --adapter` as a real process.
@Suite(.serialized, .built("bored")) struct AdapterImportTests {
    private let mesh: ProcessMesh
    private let model: String
    private let adapter: String
    private let files: [(name: String, bytes: [UInt8])]

    /// Writes a tiny Q8_0 model, and a directory with an adapter in both formats.
    init() throws {
        mesh = try ProcessMesh(named: "adapter")
        model = try TinyModelFile(layerCount: 2, usesQ8: true).write(in: mesh)
        let shape = try ModelShape(ModelFiles.open(model))
        let layout = AdapterLayout(shape: shape, rank: 3, targets: [.query, .down])
        let parameters = (0..<layout.parameterCount).map { Float($0 * $0 % 41 - 20) / 128 }
        files = AdapterExport(
            Adapter(layout: layout, alpha: 5, parameters: parameters), shape: shape,
            baseName: "base"
        ).files()
        adapter = mesh.data(7)
        _ = try DataDirectory(adapter)
        for (name, bytes) in files { try Files.write(bytes, to: adapter + "/" + name) }
    }

    private func run(_ words: String..., in data: Int = 1) throws -> TestProcess.Outcome {
        try mesh.run(["model"] + words + ["--data", mesh.data(data)])
    }

    private func stored(_ name: String, in data: Int = 1) throws -> ModelManifest {
        let store = ModelStore(in: try DataDirectory(mesh.data(data)))
        return try #require(store.models(matching: name).first).manifest
    }

    @Test func `a stored model and its file merge to one digest, from either format`() throws {
        #expect(try run("import", model, "--name", "base").code == 0)
        let base = try stored("base")
        let first = try run("import", "base", "--adapter", adapter + "/", "--name", "mine")
        #expect(first.output.contains("4 tensors merged, stored as Q8_0"), "\(first.output)")
        let mine = try stored("mine")
        // The digest must not depend on the computer.
        #expect(mine.digest.description.hasPrefix("81ce415a784c400c"))
        #expect(mine.pieces[0] == base.pieces[0] && mine.pieces[1] != base.pieces[1])
        let gguf = adapter + "/adapter.gguf"
        let second = try run("import", model, "--adapter", gguf, "--name", "mine", "--json", in: 2)
        #expect(second.field("digest")?.contains("\(mine.digest)") == true, "\(second.output)")
        // The file's name still means the base, and the same merge may be repeated.
        #expect(try run("import", model, "--adapter", adapter, "--name", "mine").code == 0)
        let store = ModelStore(in: try DataDirectory(mesh.data(1)))
        #expect(store.models(fromFile: "tiny.gguf").map(\.manifest) == [base])
        let before = try run("logits", "base", "--tokens", "5,6")
        #expect(try run("remove", "base").code == 0)
        let after = try run("logits", "mine", "--tokens", "5,6")
        #expect(after.code == 0 && after.output != before.output, "\(after.output)")
    }

    @Test func `an adapter's chat template is kept, and its added tokens are refused`() throws {
        #expect(try run("import", model, "--name", "base").code == 0)
        func merge(as name: String, settings: String) throws -> TestProcess.Outcome {
            try Files.write(Array(settings.utf8), to: adapter + "/tokenizer_config.json")
            return try run("import", "base", "--adapter", adapter, "--name", name)
        }
        let padded = try merge(
            as: "same",
            settings: #"{"pad_token": "<p>", "added_tokens_decoder": {"999": {"content": "<p>"}}}"#)
        #expect(padded.code == 0 && !padded.output.contains("template"), "\(padded.output)")
        let own = try merge(
            as: "own",
            settings: #"{"chat_template": "{{bos_token + messages[0].content}}","bos_token":"Q"}"#)
        #expect(own.output.contains("the adapter's chat template"), "\(own.output)")
        let chat = adapter + "/chat.json"
        try Files.write(Array(#"[{"role": "user", "content": "Hi"}]"#.utf8), to: chat)
        #expect(try run("render", "own", "--messages", chat).output.contains("QHi"))
        let logits = try ["same", "own"].map { try run("logits", $0, "--tokens", "5,6") }
        #expect(logits[1].code == 0 && logits[0].output == logits[1].output)
        let added = try merge(
            as: "added", settings: #"{"added_tokens_decoder": {"5": {"content": "<answer>"}}}"#)
        #expect(added.code == 1 && added.output.contains("the token '<answer>'"), "\(added.output)")
    }

    @Test func `a mistake is refused with its remedy, and stores nothing`() throws {
        #expect(try run("import", model, "--name", "base").code == 0)
        #expect(try run("import", model, "--name", "other").code == 0)
        let pickled = mesh.data(6)
        _ = try DataDirectory(pickled)
        try Files.write([0x50, 0x4B], to: pickled + "/adapter_model.bin")
        let runs = [
            (try run("import", "base", "--adapter", adapter), "--name"),
            (
                try run("import", "base", "--adapter", adapter, "--name", "Base"),
                "base model's name"
            ),
            (try run("import", "base", "--adapter", adapter, "--name", "other"), "already exists"),
            (try run("import", "none", "--adapter", adapter, "--name", "a"), "not in the store"),
            (try run("import", "base", "--adapter", pickled, "--name", "a"), "save_pretrained"),
            (try run("import", "base", "--adapter", model, "--name", "a"), "without --adapter"),
            (try run("import", "base", "--adapter", "none/", "--name", "a"), "Cannot read none/"),
            (try run("import", adapter), "--adapter ADAPTER"),
            (try run("import", adapter + "/adapter.gguf"), "--adapter ADAPTER"),
        ]
        for (run, words) in runs {
            #expect(run.code != 0 && run.output.contains(words), "\(run.output)")
        }
        #expect(ModelStore(in: try DataDirectory(mesh.data(1))).models().count == 2)
    }

    @Test func `an adapter and its base are downloaded from Hugging Face`() throws {
        let repositories = [
            "owner/lora": Array(files.prefix(2)),
            "owner/many": files.map { (name: "step-5/" + $0.name, bytes: $0.bytes) },
            "owner/base": [(name: "tiny.gguf", bytes: try FileBytes.read(model, limit: 1 << 26))],
        ]
        let server = try TestServer { request in
            let own = repositories.first { request.path.contains($0.key) }?.value ?? []
            if let file = own.first(where: { request.path.hasSuffix($0.name) }) {
                return .file(file.bytes, for: request)
            }
            let entries = own.map { #"{"rfilename":"\#($0.name)","size":\#($0.bytes.count)}"# }
            return TestServer.Reply(#"{"siblings":[\#(entries.joined(separator: ","))]}"#)
        }
        func online(_ words: String..., in data: Int) throws -> TestProcess.Outcome {
            let variables = ["-i", "HF_ENDPOINT=" + server.address, "HOME=" + mesh.data(8)]
            return try TestProcess.run(
                "/usr/bin/env",
                variables + [mesh.program, "model"] + words
                    + ["--name", "mine", "--data", mesh.data(data)])
        }
        #expect(try run("import", model, "--adapter", adapter, "--name", "mine").code == 0)
        let got = try online("get", "owner/base", "--adapter", "owner/lora", in: 2)
        #expect(try stored("mine", in: 2) == stored("mine"), "\(got.output)")
        #expect(!ModelFiles.isThere(mesh.data(2) + "/downloads"))
        let several = try online("import", model, "--adapter", "owner/many", in: 3)
        #expect(several.output.contains("--adapter owner/many:step-5/adapter.gguf"))
        let chosen = try online("import", model, "--adapter", "owner/many/step-5", in: 4)
        #expect(try stored("mine", in: 4) == stored("mine"), "\(chosen.output)")
        let alone = try online("get", "owner/lora", in: 5)
        #expect(alone.code == 1 && alone.output.contains("--adapter ADAPTER"), "\(alone.output)")
    }
}
