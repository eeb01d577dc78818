import Identity
import Primitives
import Store
import TestModels
import TestProcesses
import Testing

/// Tests on real nodes the models whose layers must know about images.
@Suite(.serialized, .built("bored"), .reference) struct ImageValueProcessTests {
    @Test(arguments: ["qwen3vl", "gemma3"])
    func `a mesh, private layers and a check give the tokens of one machine`(model: String) throws {
        let mesh = try ProcessMesh(named: "image-values-\(model)")
        let vision = ReferenceModels.folder + "/vision/"
        for folder in [mesh.data(0), mesh.data(1), mesh.clientData] {
            _ = try mesh.run([
                "model", "import", vision + model + "/hf", "--name", model, "--data", folder,
            ])
        }
        try mesh.start(0, ["--model", model])
        try mesh.waitForLayers(0)
        let peer = try mesh.address(0)
        let question =
            ["prompt", "What is this?", "--image", vision + "pictures/wide.png", "--model", model]
            + ["--json", "--max-tokens", "8", "--temperature", "1", "--seed", "7"]
        func ask(_ way: [String], from folder: String) throws -> TestProcess.Outcome {
            let run = try mesh.run(question + way + ["--data", folder])
            try #require(run.field("ids") != nil, "\(run.output)")
            return run
        }
        let ids = try ask(["--alone"], from: mesh.clientData).field("ids")
        let way = ["--swarm", mesh.swarm, "--wait", "120"]
        for extra in [[], ["--private-layers", "1"]] {
            let run = try ask(way + ["--peer", peer.description] + extra, from: mesh.clientData)
            #expect(run.field("ids") == ids, "\(extra)")
        }
        try mesh.start(1, peer: peer, ["--model", model])
        try mesh.waitForLayers(1)
        try mesh.spoilWeights(of: 1)
        let checked = try ask(way + ["--check", "twice"], from: mesh.data(0))
        #expect(checked.field("ids") == ids && checked.field("check") == #""confirmed""#)
        let liar = try DataDirectory(mesh.data(1)).keys().id.short
        let file = "\(mesh.data(0))/evidence/\(liar)"
        let audit = try mesh.run(["audit", file, "--json", "--data", mesh.clientData])
        #expect(audit.field("verdict") == #""lied""#, "\(audit.output) \(checked.output)")
    }
}
