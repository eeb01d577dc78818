import Foundation
import Identity
import JSON
import Platform
import Primitives
import Store
import TestProcesses
import Testing

/// Tests which computers see a prompt, with a paused local node and a stranger in the default
/// swarm.
@Suite(.serialized, .built("bored")) final class PrivacyTests {
    private let mesh: ProcessMesh
    private let own: TestProcess
    private let data: [String]
    private let stranger: String

    init() throws {
        mesh = try ProcessMesh(named: "privacy")
        data = ["--data", mesh.clientData]
        own = try mesh.begin(["node", "--listen", "127.0.0.1:0", "--run", "always"] + data)
        stranger = try DataDirectory(mesh.data(1)).keys().id.short
        try own.wait(for: " ready ")
        let address = try #require(try DataDirectory(mesh.clientData).runningNode()).address
        try mesh.start(1, peer: address, swarm: "public")
        try mesh.waitForLayers(1)
        try #require(try mesh.run(["pause"] + data).code == 0)
    }

    deinit { own.stop() }

    private var strangerStageCount: Int { mesh.log(1).ranges(of: " stage  ").count }

    private func prompt(_ options: [String] = []) throws -> String {
        let run = try mesh.run(["prompt", "My secret", "--max-tokens", "5"] + data + options)
        try #require(run.code == 0, "\(run.output)")
        return run.output
    }

    @Test func `a prompt stays here until a mesh is chosen, and a new reader is named once`() throws
    {
        #expect(!(try prompt() + prompt(["--check", "spot"])).contains(stranger))
        #expect(strangerStageCount == 0)
        #expect(try prompt(["--swarm", "public"]).contains("which can read it: \(stranger)"))
        #expect(try !prompt(["--swarm", "public"]).contains(stranger))
        #expect(strangerStageCount == 2)
    }

    @Test(arguments: [false, true])
    func `a running server uses the mesh only once its owner has invited someone`(
        invites: Bool
    ) throws {
        let (server, address) = try mesh.serve(data)
        defer { server.stop() }
        _ = try HTTPExchange("GET", "/mesh", at: address)
        if invites { try DataDirectory.noteInvited(in: mesh.clientData) }
        let body = #"{"stream":true,"max_tokens":5,"messages":[{"role":"user","content":"Hi"}]}"#
        let reply = try HTTPExchange("POST", "/v1/chat/completions", at: address, body: body).body
        let computer = invites ? stranger : "this computer"
        #expect(reply.contains(#""computed_by":["\#(computer)"]"#), "\(reply)")
        #expect(strangerStageCount == (invites ? 1 : 0))
    }
}
