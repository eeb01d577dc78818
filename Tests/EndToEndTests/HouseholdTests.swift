import Foundation
import JSON
import Platform
import Primitives
import TestProcesses
import Testing

/// Tests how clients behave while a small mesh changes around them.
@Suite(.serialized, .built("bored")) struct HouseholdTests {
    private let mesh: ProcessMesh
    private let file: String

    init() throws {
        mesh = try ProcessMesh(named: "household")
        file = try TinyModelFile(layerCount: 4).write(in: mesh)
    }

    private func importModel(on index: Int) throws {
        let run = try mesh.run([
            "model", "import", file, "--name", "tiny", "--data", mesh.data(index),
        ])
        try #require(run.code == 0, "\(run.output)")
    }

    @Test func `a server runs layers that reached its disk after it started`() throws {
        try importModel(on: 0)
        try mesh.start(0, ["--model", "tiny"])
        try mesh.start(1, peer: try mesh.address(0))
        for index in 0...1 { try mesh.waitForLayers(index) }
        let (server, address) = try mesh.serve(["--data", mesh.data(1), "--swarm", mesh.swarm])
        defer { server.stop() }
        func ask() throws -> String? {
            let body = #"{"model":"tiny","prompt":"a b","max_tokens":5,"seed":1}"#
            let reply = try HTTPExchange("POST", "/v1/completions", at: address, body: body)
            return try reply.json()["choices"]?.array?.first?["text"]?.string
        }
        let before = try #require(try ask())
        try #require(try mesh.run(["pause", "--data", mesh.data(0)]).code == 0)
        try importModel(on: 1)
        #expect(try ask() == before)
    }

    @Test func `a prompt without a model says what the mesh's only model lacks`() throws {
        try importModel(on: 0)
        try mesh.start(0, ["--model", "tiny", "--layers", "2"])
        try mesh.waitForLayers(0)
        let run = try mesh.prompt("a b", through: try mesh.address(0), ["--wait", "2"])
        #expect(run.code == 1 && run.field("error")?.contains("tiny") == true, "\(run.output)")
    }

    @Test func `a chat that outgrows the context leaves out its oldest messages`() throws {
        let script = #"yes "What is a mesh?" | head -n 20 | "$0" chat --alone --seed 1 --data "$1""#
        let run = try TestProcess.shell(script, [mesh.program, mesh.clientData])
        #expect(run.code == 0 && run.output.contains("leaving out the oldest"), "\(run.output)")
        #expect(!run.output.contains("maximum context length"))
    }
}
