import BoredClient
import BoredInference
import Primitives
import Synchronization
import TestGuests
import TestProcesses
import Testing

/// Tests the embeddings, jobs and fleet membership of `MeshClient` against real nodes.
@Suite(.serialized, .built("bored")) struct LibraryTaskTests {
    private let mesh: ProcessMesh
    private let library: ModelLibrary

    init() throws {
        mesh = try ProcessMesh(named: "librarytasks")
        library = try ModelLibrary(directory: mesh.clientData)
    }

    /// Starts a node, and returns a client of its mesh.
    private func client(ofNodeWith options: [String] = [], waitSeconds: Int = 30) throws
        -> MeshClient
    {
        try mesh.start(0, options)
        return try MeshClient(
            peers: [try mesh.address(0).description], swarm: mesh.swarm, library: library,
            waitSeconds: waitSeconds)
    }

    private func message(_ body: () async throws -> Any) async -> String {
        do { return "no error: \(try await body())" } catch {
            return (error as? BoredError)?.description ?? "not a BoredError: \(error)"
        }
    }

    @Test func `embeddings are those of bored embed, one at a time or as tasks`() async throws {
        try mesh.importSequenceModels(into: [mesh.clientData, mesh.data(0)], withReranker: false)
        let client = try client()
        let texts = ProcessMesh.passages(600)
        let vectors = try await client.embed(texts, model: "vectors")
        try #require(vectors.count == texts.count)
        #expect(try await client.embed([texts[7]], model: "vectors") == [vectors[7]])
        let run = try mesh.run([
            "embed", "vectors", "--text", texts[599], "--data", mesh.clientData,
        ])
        #expect(run.output.split(whereSeparator: \.isWhitespace).map { Float($0) } == vectors[599])
        let unknown = await message { try await client.embed(texts, model: "nosuch") }
        #expect(unknown.contains("'nosuch' does not exist"))
        let canceled = Task {
            unsafe withUnsafeCurrentTask { unsafe $0?.cancel() }
            return try await client.embed(texts, model: "vectors")
        }
        await #expect(throws: CancellationError.self) { try await canceled.value }
    }

    @Test(.enabled(if: Guests.areAvailable, "needs the job sandbox and wasi-libc: make jobs"))
    func `a job gives each index its output or its failure`() async throws {
        let module = try Guests.compile(
            """
            #include <unistd.h>
            int main(int count, char **words) {
                char input[8];
                if (words[2][0] == '2') return 3;
                write(1, input, read(0, input, sizeof input));
                write(1, words[1], 1);
                write(1, words[2], 1);
            }
            """)
        let job = MeshJob(module: module, arguments: ["+"], input: Array("in".utf8))
        let texts = Mutex([Int: String]())
        try await client(ofNodeWith: ["--jobs", "any"]).run(job, each: 0..<4) { output in
            let text =
                switch output.result {
                case .success(let bytes): String(decoding: bytes, as: UTF8.self)
                case .failure(let error): error.description
                }
            texts.withLock { $0[output.index] = text }
        }
        let expected = [0: "in+0", 1: "in+1", 2: "Task 2 exited with code 3.", 3: "in+3"]
        #expect(texts.withLock { $0 } == expected)
    }

    @Test func `a job that is no module, or that no node allows, is an error`() async throws {
        let client = try client(waitSeconds: 1)
        func error(of module: [UInt8]) async -> String {
            await message { try await client.run(MeshJob(module: module), each: [0]) { _ in } }
        }
        #expect(await error(of: [1, 2, 3]).contains("not a WebAssembly module"))
        #expect(await error(of: Array("\0asm".utf8) + [1, 0, 0, 0]).contains("--jobs"))
    }

    @Test func `a library that has joined a fleet runs prompts on it`() async throws {
        let created = try mesh.run(["fleet", "new", "cars", "--json", "--data", mesh.data(0)])
        let swarm = "fleet:" + (try #require(created.field("key"))).filter { $0 != "\"" }
        try mesh.start(0, swarm: swarm)
        try mesh.waitForLayers(0)
        #expect(await message { try MeshClient(fleetOf: library) }.contains("has not joined"))
        #expect(await message { try library.joinFleet(code: "bored1") }.contains("mistyped"))
        let invited = try mesh.run(["fleet", "invite", "--name", "app", "--data", mesh.data(0)])
        try library.joinFleet(code: String(invited.output.prefix { !$0.isNewline }))

        let client = try MeshClient(fleetOf: library, waitSeconds: 30)
        let options = GenerationOptions(maximumTokenCount: 20, seed: 3)
        let response = try await client.generate(.user("Hello!"), options: options)
        let model = try library.load(ModelLibrary.builtInModel)
        let local = try model.generate(.user("Hello!"), options: options)
        #expect(response.tokenIDs == local.tokenIDs && response.nodes.count == 1)
    }
}
