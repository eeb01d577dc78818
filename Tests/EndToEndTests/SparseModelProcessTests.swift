import TestModels
import TestProcesses
import Testing

/// Runs the families with sparse attention as real processes, on a prompt beyond their budget.
@Suite(.serialized, .built("bored"), .reference) struct SparseModelProcessTests {
    private static let text = "The indexer keeps eight of these positions for each token."
    private static let options = ["--raw", "--model", "tiny", "--seed", "5"]

    private func bring(_ name: String, _ mesh: ProcessMesh, to data: String, _ extra: [String] = [])
        throws -> TestProcess.Outcome
    {
        let path = try MadeModels.path(name)
        let run = try mesh.run(
            ["model", "import", path, "--name", "tiny", "--data", data, "--json"] + extra)
        try #require(run.code == 0, "\(run.output)")
        return run
    }

    /// The cut comes before the layer that adds n-gram embeddings, or inside a reused selection.
    @Test(arguments: [
        ("qwen4-moe", "2"), ("glm52", "3"), ("deepseek4-published", "2"), ("qwen3-nvfp4", "2"),
    ])
    func `two nodes write what one machine writes`(name: String, layerCount: String) throws {
        let mesh = try ProcessMesh(named: "sparse")
        for data in [mesh.data(0), mesh.clientData] { _ = try bring(name, mesh, to: data) }
        for index in 0..<2 {
            try mesh.start(
                index, peer: index == 0 ? nil : mesh.address(0),
                ["--model", "tiny", "--layers", layerCount])
        }
        let alone = try mesh.prompt(Self.text, Self.options)
        let together = try mesh.prompt(Self.text, through: try mesh.address(0), Self.options)
        #expect(alone.code == 0 && together.code == 0, "\(alone.output) \(together.output)")
        #expect(alone.field("ids") != nil && alone.field("ids") == together.field("ids"))
    }

    @Test(arguments: ["deepseek4", "granite3-experts"])
    func `a node with too little memory reads experts from disk, as the planner offers`(
        name: String
    ) throws {
        let mesh = try ProcessMesh(named: "disk")
        for data in [mesh.data(0), mesh.clientData] { _ = try bring(name, mesh, to: data) }
        let plan = ["model", "plan", "tiny", "--alone", "--data", mesh.clientData]
        let needed = try #require(
            try mesh.run(plan + ["--json"]).field("neededBytes").flatMap { Int($0) })
        let memory = ["--memory", "\(needed - 20_000)"]
        let offer = try mesh.run(plan + memory)
        let match = try #require(
            offer.output.firstMatch(of: /--expert-memory\s+(\d+)/), "\(offer.output)")
        #expect(offer.code == 1)
        try mesh.start(
            0, peer: nil, ["--model", "tiny", "--expert-memory", "\(match.1)%"] + memory)
        for options in [Self.options, Self.options + ["--kv-cache", "q8"]] {
            let alone = try mesh.prompt(Self.text, options)
            let served = try mesh.prompt(Self.text, through: try mesh.address(0), options)
            #expect(alone.code == 0 && served.code == 0, "\(alone.output) \(served.output)")
            #expect(alone.field("ids") != nil && alone.field("ids") == served.field("ids"))
            #expect(!served.output.contains("too large"))
        }
        #expect(mesh.log(0).contains("reads the rest from disk"))
    }

    @Test func `a model is too large if it would not fit with its experts on disk either`() throws {
        let mesh = try ProcessMesh(named: "disk")
        for data in [mesh.data(0), mesh.clientData] { _ = try bring("deepseek4", mesh, to: data) }
        let info = try mesh.run([
            "model", "plan", "tiny", "--alone", "--json", "--data", mesh.clientData,
        ])
        let needed = try #require(info.field("neededBytes").flatMap { Int($0) })
        try mesh.start(
            0, peer: nil, ["--model", "tiny", "--expert-memory", "1", "--memory", "\(needed / 3)"])
        let served = try mesh.prompt(
            Self.text, through: try mesh.address(0), Self.options + ["--wait", "3"])
        #expect(served.code != 0 && served.output.contains("too large"), "\(served.output)")
    }

    @Test func `a model that was stored without its indexer stays so`() throws {
        let mesh = try ProcessMesh(named: "short")
        let first = try bring("glm52", mesh, to: mesh.data(1), ["--compatible"])
        let second = try bring("glm52", mesh, to: mesh.data(1))
        #expect(second.field("digest") == first.field("digest"))
        #expect(second.output.contains("For the full context"))
        #expect(try bring("glm52", mesh, to: mesh.data(2)).field("digest") != first.field("digest"))
    }
}
