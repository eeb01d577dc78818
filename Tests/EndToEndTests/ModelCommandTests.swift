import Glibc
import Identity
import JSON
import Store
import TestProcesses
import Testing
import Wire

/// Tests unusual models and the model inspection commands on real processes.
@Suite(.serialized, .built("bored")) struct ModelCommandTests {
    @Test(arguments: [(4, false), (0, true), (3, true)])
    func `a mesh runs experts and quantised matrices as one machine does`(
        experts: Int, usesQ8: Bool
    ) throws {
        let mesh = try ProcessMesh(named: "tiny\(experts)")
        let file = try TinyModelFile(expertCount: experts, usesQ8: usesQ8).write(in: mesh)
        for data in [mesh.data(0), mesh.clientData] {
            let imported = try mesh.run(
                ["model", "import", file, "--name", "tiny", "--data", data])
            #expect(imported.code == 0 && imported.output.contains("tensors"), "\(imported.output)")
        }
        for index in 0..<3 {
            try mesh.start(
                index, peer: index == 0 ? nil : mesh.address(0),
                ["--model", "tiny", "--layers", "2"])
        }
        let peer = try mesh.address(0)
        let wishes = ["--raw", "--model", "tiny", "--seed", "5"]
        let alone = try mesh.prompt("A small text.", wishes)
        let together = try mesh.prompt("A small text.", through: peer, wishes)
        #expect(alone.code == 0 && together.code == 0, "\(alone.output) \(together.output)")
        #expect(alone.field("ids") != nil && alone.field("ids") == together.field("ids"))
    }

    @Test func `an answer beyond the original context begins anew there, alone and over a mesh`()
        throws
    {
        let mesh = try ProcessMesh(named: "long")
        let file = try TinyModelFile(originalContextLength: 32).write(in: mesh)
        for data in [mesh.data(0), mesh.clientData] {
            let imported = try mesh.run(
                ["model", "import", file, "--name", "long", "--data", data])
            #expect(imported.code == 0, "\(imported.output)")
        }
        for index in 0..<2 {
            try mesh.start(
                index, peer: index == 0 ? nil : mesh.address(0),
                ["--model", "long", "--layers", "2"])
        }
        let peer = try mesh.address(0)
        // 14 tokens, and 40 more.
        let wishes = ["--raw", "--model", "long", "--seed", "5", "--temperature", "0.9"]
        let alone = try mesh.prompt("A small text.", wishes)
        let together = try mesh.prompt("A small text.", through: peer, wishes)
        #expect(alone.code == 0 && together.code == 0, "\(alone.output) \(together.output)")
        #expect(alone.field("finish") == "\"length\"", "\(alone.output)")
        #expect(alone.field("ids") != nil && alone.field("ids") == together.field("ids"))
    }

    @Test func `pieces imported in several blocks are those that are computed with`() throws {
        let mesh = try ProcessMesh(named: "wide")
        // Each layer is 2.75 blocks of 4 MiB, and the embedding and output head are less than one.
        let file = try TinyModelFile(layerCount: 3, innerSize: 30_000).write(in: mesh)
        let store = ModelStore(path: mesh.data(1))
        let signed = try store.importModel(
            try ModelFiles.open(file), name: "wide", keys: .seeded(1))
        let pieces = try ModelStore.pieces(of: ModelFiles.open(file))
        #expect(pieces[1].count > 11 << 20)
        for (piece, entry) in zip(pieces, signed.manifest.pieces) {
            let stored = try (0..<entry.chunkCount).map { try store.readChunk($0, of: entry) ?? [] }
            // Compare first, because a diff of millions of bytes is not worth printing.
            let isSame = stored.flatMap(\.self) == piece
            #expect(isSame)
            #expect(store.chunkDigests(of: entry)?.count == entry.chunkCount)
        }
        #expect(
            try ModelStore.manifest(of: ModelFiles.open(file), name: "wide", pieces: pieces)
                == signed.manifest)
        // Importing again changes nothing and leaves no temporary files.
        let again = try store.importModel(
            try ModelFiles.open(file), name: "wide", keys: .seeded(1))
        #expect(again.manifest == signed.manifest)
        #expect(unsafe access(mesh.data(1) + "/pieces/import.new", F_OK) != 0)
    }

    @Test func `commands look into a file as they look into the store`() throws {
        let mesh = try ProcessMesh(named: "look")
        let file = try TinyModelFile(expertCount: 2).write(in: mesh)
        let store = ["--data", mesh.data(1)]
        let imported = try mesh.run(
            ["model", "import", file, "--name", "tiny", "--json"] + store)
        #expect(imported.code == 0 && imported.output.contains("\"exact\":false"))
        for command in [
            ["logits", "--tokens", "5,6,7", "--top", "2"], ["logits", "--tokens", "5", "--all"],
            ["generate", "--tokens", "1,70", "--max-tokens", "5", "--ignore-end"],
            ["perplexity", "--text", "Once upon a time"],
        ] {
            func run(_ source: String) throws -> TestProcess.Outcome {
                try mesh.run(
                    ["model", command[0], source] + command.dropFirst() + ["--json"] + store)
            }
            let (stored, read) = try (run("tiny"), run(file))
            #expect(stored.code == 0 && stored.output == read.output, "\(stored.output)")
        }
        func perplexity(_ more: [String]) throws -> TestProcess.Outcome {
            try mesh.run(
                ["model", "perplexity", "tiny", "--text", "Once upon", "--json"] + more + store)
        }
        // Each window of 3 holds the BOS token and two letters, and all letters are counted.
        let (whole, cut) = try (perplexity([]), perplexity(["--window", "3"]))
        #expect(whole.field("tokens") == cut.field("tokens"), "\(cut.output)")
        #expect(whole.field("perplexity") != cut.field("perplexity"))
        #expect(try perplexity(["--window", "100"]).output == whole.output)
        #expect(try perplexity(["--window", "1"]).output.contains("from 2 to 256"))
        let logits = try mesh.run(
            ["model", "logits", file, "--tokens", "5,6", "--top", "1", "--json"])
        #expect(logits.output.hasPrefix("{\"positions\":[{\"position\":1,\"top\":[{\"id\":"))
        let info = try mesh.run(["model", "info", file, "--json"])
        #expect(info.field("architecture") == "\"llama\"" && info.field("license") == "\"none\"")
    }

    @Test func `a changed file updates the model that was imported from its path`() throws {
        let mesh = try ProcessMesh(named: "own-update")
        let runs = try [2, 3].map { count in
            let file = try TinyModelFile(layerCount: count).write(in: mesh)
            return try mesh.run(["model", "import", file, "--name", "one", "--data", mesh.data(1)])
        }
        #expect(runs.map(\.code) == [0, 0] && runs[1].output.contains("Updated one"), "\(runs)")
        let info = try mesh.run(["model", "info", "one", "--json", "--data", mesh.data(1)])
        #expect(info.field("layers") == "3")
    }

    @Test func `a model of another size can't take a name that is taken`() throws {
        let mesh = try ProcessMesh(named: "names")
        let store = ["--data", mesh.data(1)]
        let elsewhere = try ProcessMesh(named: "other-names")
        defer { withExtendedLifetime(elsewhere) {} }
        for (count, code) in [(2, Int32(0)), (3, 1), (2, 0)] {
            let file = try TinyModelFile(layerCount: count).write(in: code == 0 ? mesh : elsewhere)
            let run = try mesh.run(["model", "import", file, "--name", "one"] + store)
            #expect(run.code == code && (code == 0 || !run.output.contains("pieces")), "\(run)")
        }
        // The original file name also identifies the model.
        let found = try mesh.run(["model", "info", "tiny"] + store)
        #expect(found.code == 0 && found.output.contains("one"), "\(found)")
    }

    @Test func `a model that can't run is described all the same`() throws {
        let mesh = try ProcessMesh(named: "foreign")
        let file = try TinyModelFile(namedArchitecture: "mamba9").write(in: mesh)
        let info = try mesh.run(["model", "info", file])
        #expect(
            info.code == 1 && info.output.contains("4 layers, hidden size 64"), "\(info.output)")
        #expect(info.output.contains("\nsupported ") && info.output.contains("mamba9"))
        let json = try mesh.run(["model", "info", file, "--json"])
        #expect(json.field("architecture") == "\"mamba9\"" && json.output.contains("\"missing\""))
    }

    @Test func `what is no model ends with one sentence`() throws {
        let mesh = try ProcessMesh(named: "wrong")
        let file = try TinyModelFile().write(in: mesh)
        #expect(unsafe truncate(file, 20_000) == 0)
        let cut = try mesh.run(["model", "info", file])
        #expect(cut.code == 1 && cut.output.contains("tiny.gguf"))
        let none = try mesh.run(["model", "info", "nothing", "--data", mesh.data(1)])
        #expect(none.code == 1 && none.output.contains("bored pull"))
        let id = try mesh.run(
            ["model", "logits", "boredling", "--tokens", "1,x", "--data", mesh.data(1)])
        #expect(id.code == 64 && id.output.contains("--tokens"))
    }
}
