import Foundation
import Identity
import Pipelines
import Platform
import Primitives
import Store
import TestProcesses
import Testing
import Trust
import Wire

/// Tests that NaN, damaged weights and a faulty majority never pass for a result.
@Suite(.serialized, .built("bored")) struct WrongResultTests {
    private static let question = "What is a mesh?"
    private static let options = ["--seed", "7", "--max-tokens", "8"]
    private let mesh: ProcessMesh

    init() throws { mesh = try ProcessMesh(named: "wrong") }

    private func start(_ count: Int, _ extra: [String] = []) throws -> PeerAddress {
        try mesh.start(0, extra)
        let first = try mesh.address(0)
        for index in 1..<count { try mesh.start(index, peer: first, extra) }
        for index in 0..<count { try mesh.waitForLayers(index) }
        return first
    }

    private func ask(_ extra: [String], through peer: PeerAddress? = nil) throws
        -> TestProcess.Outcome
    {
        let way = peer.map { ["--peer", $0.description, "--swarm", mesh.swarm] } ?? ["--alone"]
        return try mesh.run(
            ["prompt", Self.question, "--json", "--data", mesh.clientData] + Self.options + way
                + extra)
    }

    private func id(_ index: Int) throws -> NodeID { try DataDirectory(mesh.data(index)).keys().id }

    /// Overwrites part of a piece of the first model in a data directory with bytes of all ones,
    /// which are NaN in every floating-point format.
    private func spoil(piece index: Int, in data: String) throws {
        let model = try #require(ModelStore(in: try DataDirectory(data)).models().first)
        let piece = model.manifest.pieces[index]
        let file = try FileHandle(forUpdating: URL(filePath: "\(data)/models/pieces/\(piece.root)"))
        try file.seek(toOffset: piece.byteCount / 2)
        try file.write(contentsOf: Data(repeating: 0xFF, count: 4_096))
        try file.close()
    }

    private func waitForLog(of index: Int, until isDone: (String) -> Bool) throws {
        try eventually(within: .seconds(60), showing: mesh.logs) { isDone(mesh.log(index)) }
    }

    /// Imports a model named `tiny` with finite weights that overflow: in the output head, or in
    /// the last layer.
    private func importOverflowingModel(inHead: Bool, into directories: [String]) throws {
        let path = try TinyModelFile().write(in: mesh)
        var bytes = try FileBytes.read(path)
        // Only the weights of a norm are 64 numbers near 1 in a row. The head's norm comes first.
        let norms = stride(from: 0, through: bytes.count - 256, by: 32).filter {
            stride(from: $0 + 3, to: $0 + 256, by: 4).allSatisfy { bytes[$0] == 0x3F }
        }
        let start = try #require(inHead ? norms.first : norms.last)
        for index in stride(from: start + 3, to: start + 256, by: 4) {
            (bytes[index - 1], bytes[index]) = (0x7F, 0x7F)
        }
        try Data(bytes).write(to: URL(filePath: path))
        for data in directories {
            #expect(
                try mesh.run(["model", "import", path, "--name", "tiny", "--data", data]).code == 0)
        }
    }

    @Test func `a model that overflows on this computer ends in an error`() throws {
        try importOverflowingModel(inHead: false, into: [mesh.clientData])
        for format in ActivationFormat.allCases {
            let run = try ask(["--model", "tiny", "--activations", format.name])
            #expect(
                run.code == 1 && run.output.contains("NaN or infinity on this"), "\(run.output)")
        }
    }

    @Test func `an output head that overflows ends in an error`() throws {
        try importOverflowingModel(inHead: true, into: [mesh.clientData])
        let run = try ask(["--model", "tiny"])
        #expect(run.code == 1 && run.output.contains("NaN or infinity on this"), "\(run.output)")
    }

    @Test func `a model that overflows on every honest node ends in an error`() throws {
        try importOverflowingModel(inHead: false, into: (0..<3).map(mesh.data))
        let peer = try start(3, ["--model", "tiny"])
        let run = try ask(["--model", "tiny", "--wait", "600"], through: peer)
        #expect(run.code == 1 && run.output.contains("its computation failed"), "\(run.output)")
    }

    @Test func `a stage that produces NaN fails, says so, and repairs its weights`() throws {
        let peer = try start(1)
        try spoil(piece: 3, in: mesh.data(0))
        let (run, right) = (try ask(["--wait", "1"], through: peer), try ask([]).field("ids"))
        #expect(run.code == 1 || run.field("ids") == right, "\(run.output)")
        try waitForLog(of: 0) {
            $0.contains("layer 2 is damaged") && $0.ranges(of: " ready ").count > 1
        }
        #expect(try ask([], through: peer).field("ids") == right)
    }

    @Test func `a damaged piece of the built-in model is restored from the program`() throws {
        let right = try #require(try ask([]).field("ids"))
        for piece in 0...1 { try spoil(piece: piece, in: mesh.clientData) }
        #expect(try ask([]).field("ids") == right)
    }

    @Test func `two nodes with one fault do not outvote an honest one, and learn of it`() throws {
        let peer = try start(3)
        for index in 1...2 { try mesh.spoilWeights(of: index) }
        let evidence = mesh.clientData + "/evidence"
        // Two of the three possible pairs of chains disagree.
        var last: TestProcess.Outcome?
        for _ in 0..<30 where !FileManager.default.fileExists(atPath: evidence) {
            last = try ask(["--check", "twice"], through: peer)
        }
        #expect(try last?.field("ids") == ask([]).field("ids"))
        let accused = try FileManager.default.contentsOfDirectory(atPath: evidence)
        let faulty = try #require(try (1...2).first { try accused == [id($0).short] })
        try waitForLog(of: faulty) {
            $0.contains("disputed a result of boredling; layer 2 is damaged")
        }
    }

    @Test func `an audit lifts the ban that rests on its evidence, and no other`() throws {
        #expect(try ask([]).code == 0)
        let (directory, keys) = (try DataDirectory(mesh.clientData), NodeKeys.seeded(5))
        let model = try #require(ModelStore(in: directory).models().first).manifest
        // A statement about no steps is right.
        let evidence = Evidence(
            record: NodeRecord(keys: keys, sequence: 1, addresses: []),
            testimony: Attestation(
                request: RequestID(entry: keys.id, number: 1), model: model.digest,
                layers: LayerRange(0, 1), positionLimit: 8, transcript: Transcript(), keys: keys),
            steps: [])
        let now = SystemClock.wallSeconds()
        var reputation = Reputation()
        reputation.ban(keys.id, for: TrustSettings.banSeconds, at: now)
        try directory.keep(reputation)
        func audit(_ file: String) throws -> String? {
            try mesh.run(["audit", file, "--json", "--data", mesh.clientData]).field("banLifted")
        }
        let foreign = mesh.clientData + "/foreign"
        try Data(evidence.encoded).write(to: URL(filePath: foreign))
        #expect(try audit(foreign) == "false" && directory.reputation().isShunned(keys.id, at: now))
        try directory.keep(
            evidence: evidence.encoded,
            of: Conviction(of: keys.id, proof: nil, status: .proven, at: now))
        #expect(try audit(directory.evidenceFile(of: keys.id)) == "true")
        // A process that is still running saves the old ban again.
        try directory.keep(reputation)
        #expect(!directory.reputation().isShunned(keys.id, at: now))
        reputation.ban(keys.id, for: TrustSettings.banSeconds, at: now + 1)
        try directory.keep(reputation)
        #expect(directory.reputation().isShunned(keys.id, at: now + 1))
    }
}
