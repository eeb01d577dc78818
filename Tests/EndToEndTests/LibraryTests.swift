import BoredClient
import BoredInference
import JSON
import Platform
import Primitives
import TestProcesses
import Testing

/// Tests the library products and their example against `bored prompt` and real nodes.
@Suite(.serialized, .built("bored")) struct LibraryTests {
    private let mesh: ProcessMesh
    private let library: ModelLibrary

    init() throws {
        mesh = try ProcessMesh(named: "library")
        library = try ModelLibrary(directory: mesh.clientData)
    }

    /// Starts two nodes that hold half of the built-in model each, and returns one's address.
    private func startNodes() throws -> String {
        try mesh.start(0, ["--layers", "3"])
        let peer = try mesh.address(0)
        try mesh.start(1, peer: peer, ["--layers", "3"])
        try #require(
            try mesh.health(of: peer) { $0.code == 0 && $0.field("nodeCount") == "2" }.code == 0)
        return peer.description
    }

    private func listed(_ ids: [Int]) -> String { "\(ids)".replacing(" ", with: "") }

    @Test func `an imported model gives the tokens of bored prompt`() throws {
        let path = try TinyModelFile().write(in: mesh)
        let digest = try library.importModel(at: path)
        #expect(try library.importModel(at: path) == digest)
        let model = try library.load(digest)
        var streamed = ""
        let options = GenerationOptions(maximumTokenCount: 40, seed: 3)
        let response = try model.generate(.text("a b"), options: options) { streamed += $0 }
        let run = try mesh.prompt("a b", ["--model", digest, "--raw", "--seed", "3"])
        #expect(listed(response.tokenIDs) == run.field("ids") && streamed == response.text)
        #expect(listed(try model.tokenize(.text("a b"))) == run.field("promptIds"))
    }

    @Test func `mistakes are errors that name their cause`() async throws {
        func message(_ body: () async throws -> Any) async -> String {
            do { return "no error: \(try await body())" } catch {
                return (error as? BoredError)?.description ?? "not a BoredError: \(error)"
            }
        }
        let model = try library.load(ModelLibrary.builtInModel)
        #expect(await message { try library.load("nosuch") }.contains("'nosuch' is not in"))
        #expect(await message { try library.importModel(at: "no.gguf") }.contains("no.gguf"))
        let cold = GenerationOptions(temperature: -1)
        #expect(await message { try model.generate(.user("Hi"), options: cold) }.contains("temper"))
        let none = GenerationOptions(maximumTokenCount: -1)
        #expect(await message { try model.generate(.user("Hi"), options: none) }.contains("token"))
        #expect(await message { try MeshClient(peers: [], library: library) }.contains("peers"))
        let nobody = try PeerAddress.deserted().description
        let client = try MeshClient(peers: [nobody], library: library, waitSeconds: 1)
        #expect(await message { try await client.generate(.user("Hi")) }.contains("No reachable"))
    }

    @Test func `an error's code tells its kind`() async throws {
        func code(_ body: () async throws -> Any) async -> BoredError.Code? {
            do { _ = try await body() } catch { return (error as? BoredError)?.code }
            return nil
        }
        let model = try library.load(ModelLibrary.builtInModel)
        let long = Prompt.text(String(repeating: "a b ", count: 20_000))
        let cold = GenerationOptions(temperature: -1)
        #expect(await code { try library.load("nosuch") } == .unknownModel)
        #expect(await code { try model.generate(long) } == .promptTooLong)
        #expect(await code { try model.generate(.user("Hi"), options: cold) } == .invalidArgument)
        #expect(await code { try MeshClient(fleetOf: library) } == .notAMember)
        let nobody = try PeerAddress.deserted().description
        let client = try MeshClient(peers: [nobody], library: library, waitSeconds: 1)
        #expect(await code { try await client.generate(.user("Hi")) } == .unavailable)
        #expect(await code { try await client.embed(["Hi"], model: "nosuch") } == .unknownModel)
    }

    @Test func `concurrent tasks get local results from a mesh, and can be canceled`() async throws
    {
        let client = try MeshClient(peers: [try startNodes()], swarm: mesh.swarm, library: library)
        let canceled = Task {
            try await client.generate(.user("Tell me a story.")) { _ in
                unsafe withUnsafeCurrentTask { unsafe $0?.cancel() }
            }
        }
        await #expect(throws: CancellationError.self) { try await canceled.value }
        let options = (0..<8).map { GenerationOptions(maximumTokenCount: 30, seed: $0) }
        let tasks = options.map { options in
            Task { try await client.generate(.user("Hello!"), options: options) }
        }
        let model = try library.load(ModelLibrary.builtInModel)
        for (task, options) in zip(tasks, options) {
            let response = try await task.value
            let local = try model.generate(.user("Hello!"), options: options)
            #expect(response.tokenIDs == local.tokenIDs && response.nodes.count == 2)
        }
    }

    @Test(.built("bored-example"))
    func `the example prints the text of bored prompt, locally and on a mesh`() throws {
        let expected = try mesh.run([
            "prompt", "Hello!", "--alone", "--seed", "7", "--max-tokens", "40", "--json", "--data",
            mesh.clientData,
        ])
        let deltas = try expected.output.split(separator: "\n").filter { $0.hasPrefix("{") }
            .compactMap { try JSONValue(parsing: Array($0.utf8))["delta"]?.string }
        for (way, nodeCount) in [([], 0), ([try startNodes(), mesh.swarm], 2)] {
            let words = ["BORED_DATA=" + mesh.clientData, try BuiltProgram("bored-example").path]
            let output = try TestProcess.run("/usr/bin/env", words + ["Hello!"] + way).output
            #expect(!deltas.isEmpty && output.hasPrefix(deltas.joined() + "\n("), "\(output)")
            #expect(output.hasSuffix("nodes: \(nodeCount))\n"))
        }
    }
}
