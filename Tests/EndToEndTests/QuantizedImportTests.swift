import Glibc
import Store
import Tensors
import TestProcesses
import Testing
import Wire

/// Imports tiny models in the GGUF types that older nodes can't run as they are.
@Suite(.serialized, .built("bored")) struct QuantizedImportTests {
    /// Each type's GGML number, and the start of the digest that release 5b98b29 gives its model.
    /// That release can't import the last four.
    private static let types: [(name: String, number: UInt32, digest: String)] = [
        ("MXFP4", 39, "f79600555604"), ("Q4_1", 3, "1f483ae92531"), ("Q5_0", 6, "1c4325d62dfd"),
        ("Q5_1", 7, "49ca87ff5c06"), ("Q2_K", 10, "1a26bbaacd86"),
        ("Q3_K", 11, "63907f75f7c2"), ("IQ4_NL", 20, "bb358b30b322"),
        ("IQ4_XS", 23, "d14ef5e0977b"), ("IQ3_XXS", 18, "68c7e2aec2fa"),
        ("IQ3_S", 21, "cbd40569fce5"), ("IQ2_XXS", 16, "ba3dd295021e"),
        ("IQ2_XS", 17, "590b819dd232"), ("IQ2_S", 22, "e8ceace1cc2f"),
        ("IQ1_S", 19, "850427e0a98a"), ("IQ1_M", 29, "3cdec242ba3a"), ("TQ1_0", 34, "7fed9ab343b2"),
        ("TQ2_0", 35, "9fa3a97e1f1b"),
        ("Q1_0", 41, ""), ("Q2_0", 42, ""), ("PQ2_0", 142, ""), ("PTQ1_0", 143, ""),
    ]

    private func model(_ name: String, expertCount: Int = 0) throws -> TinyModelFile {
        let number = try #require(Self.types.first { $0.name == name }).number
        let format = try #require(WeightFormat(named: name))
        return TinyModelFile(
            layerCount: 2, expertCount: expertCount, blocks: (format, number), innerSize: 256)
    }

    private func bring(_ file: String, _ mesh: ProcessMesh, to data: String, _ extra: [String] = [])
        throws -> TestProcess.Outcome
    {
        let run = try mesh.run(
            ["model", "import", file, "--name", "tiny", "--data", data, "--json"] + extra)
        try #require(run.code == 0, "\(run.output)")
        return run
    }

    private func manifestVersion(in data: String) throws -> UInt8 {
        try #require(ModelStore(in: try DataDirectory(data)).models().first).manifest.version
    }

    @Test(arguments: types.map(\.name))
    func `a type keeps its size, and a compatible import is that of older nodes`(name: String)
        throws
    {
        let (mesh, model) = (try ProcessMesh(named: "sizes"), try model(name))
        let file = try model.write(in: mesh)
        let compact = try bring(file, mesh, to: mesh.data(1))
        let byteCount = try #require(compact.field("bytes").flatMap { Int($0) })
        #expect(byteCount <= model.bytes.count * 11 / 10)
        #expect(try manifestVersion(in: mesh.data(1)) == (name.hasPrefix("P") ? 8 : 3))

        let compatible = try bring(file, mesh, to: mesh.data(2), ["--compatible"])
        let digest = try #require(Self.types.first { $0.name == name }).digest
        #expect(compatible.field("digest")?.hasPrefix("\"" + digest) == true)
        #expect(try manifestVersion(in: mesh.data(2)) == 1)
        guard compatible.field("exact") == "true" else { return }
        let logits = try [1, 2].map {
            try mesh.run(["model", "logits", "tiny", "--tokens", "1,5,9", "--data", mesh.data($0)])
        }
        #expect(logits[0].code == 0 && logits[0].output == logits[1].output)
    }

    @Test func `a model in the older formats keeps its digest when it is imported again`() throws {
        let mesh = try ProcessMesh(named: "again")
        let file = try model("IQ4_XS").write(in: mesh)
        let first = try bring(file, mesh, to: mesh.data(1), ["--compatible"])
        let second = try bring(file, mesh, to: mesh.data(1))
        #expect(second.field("digest") == first.field("digest") && second.field("to") == "\"F16\"")
        #expect(second.output.contains("bored model remove"))
    }

    @Test func `info and plan give the sizes that the import has`() throws {
        let mesh = try ProcessMesh(named: "sizes")
        let file = try model("Q2_K").write(in: mesh)
        let options = ["--data", mesh.data(1), "--json"]
        func plan(_ extra: [String]) throws -> Int32 {
            try mesh.run(["model", "plan", file, "--alone", "--memory", "1M"] + options + extra)
                .code
        }
        #expect(try plan([]) == 0 && plan(["--compatible"]) == 1)

        _ = try bring(file, mesh, to: mesh.data(1))
        let whole = try mesh.run(["model", "info", "tiny"] + options)
        let store = ModelStore(in: try DataDirectory(mesh.data(1)))
        try store.remove(try #require(store.models().first).manifest.piece(ofLayer: 1))
        let partial = try mesh.run(["model", "info", "tiny"] + options)
        #expect(whole.field("quantisation") == "\"Q2_K\"" && partial.output == whole.output)
    }

    @Test(arguments: [("Q2_K", 0), ("IQ2_XXS", 4)])
    func `nodes fetch and run the new formats as one machine does`(name: String, experts: Int)
        throws
    {
        let mesh = try ProcessMesh(named: "formats")
        let file = try model(name, expertCount: experts).write(in: mesh)
        for data in [mesh.data(0), mesh.clientData] { _ = try bring(file, mesh, to: data) }
        for index in 0..<2 {
            try mesh.start(
                index, peer: index == 0 ? nil : mesh.address(0),
                ["--model", "tiny", "--layers", "1"])
        }
        let options = ["--raw", "--model", "tiny", "--seed", "5"]
        let alone = try mesh.prompt("A small text.", options)
        let together = try mesh.prompt("A small text.", through: try mesh.address(0), options)
        #expect(alone.code == 0 && together.code == 0, "\(alone.output) \(together.output)")
        #expect(alone.field("ids") != nil && alone.field("ids") == together.field("ids"))
    }
}
