import Identity
import JSON
import Pipelines
import Platform
import Primitives
import TestProcesses
import Testing
import Wire

/// Tests that an entry's customers get separate prefix caches, from the offer to the engine.
struct CacheSeparationTests {
    private let acme = CustomerID(rawValue: 1)
    private let zenith = CustomerID(rawValue: 2)

    private func record(_ seed: UInt64, flags: RecordFlags = []) -> NodeRecord {
        NodeRecord(keys: .seeded(seed, suite: .sodium), sequence: 1, addresses: [], flags: flags)
    }

    private func core(_ seed: UInt64) -> PipelineCore {
        PipelineCore(
            keys: .seeded(seed, suite: .sodium), record: record(seed), puzzleBitCount: 0,
            firstNumber: 1)
    }

    /// The offer that a stage reads from a message, or nil if it drops the message.
    private func parse(_ bytes: [UInt8], from entry: NodeID, model: Digest) -> StageOffer? {
        var stage = core(2)
        var outgoing = MessageQueue()
        let holding = Holding(model: model, layers: LayerRange(0, 6), layerCount: 6, hasEnds: false)
        stage.server.setHoldings([holding], acceptsStages: true)
        stage.receive(bytes, from: entry, at: .origin, into: &outgoing)
        while let event = stage.nextEvent() {
            if case .stage(.openCache(let offer)) = event { return offer }
        }
        return nil
    }

    private func vector(_ name: String, in file: String) throws -> [UInt8] {
        let table = try JSONValue(parsing: try FileBytes.read("Tests/Vectors/\(file).json"))
        let digits = Array(try #require(table[name]?.string))
        return stride(from: 0, to: digits.count, by: 2).compactMap {
            UInt8(String(digits[$0...$0 + 1]), radix: 16)
        }
    }

    @Test func `a stage reads the customer in another implementation's offer`() throws {
        let entry = NodeID(Bytes32(try vector("entryID", in: "pipelines")))
        let model = Digest(Bytes32(try vector("modelDigest", in: "pipelines")))
        let customers = try ["openCustomerStage", "invalidCustomerZero"].map {
            parse(try vector($0, in: "customers"), from: entry, model: model)?.customer
        }
        #expect(customers == [CustomerID(rawValue: 0x0102_0304_0506_0708), nil])
    }

    @Test func `a stage reads the terms in another implementation's offer`() throws {
        let entry = NodeID(Bytes32(try vector("entryID", in: "pipelines")))
        let model = Digest(Bytes32(try vector("modelDigest", in: "pipelines")))
        let terms = try ["openBackgroundStage", "invalidTermsZero"].map {
            parse(try vector($0, in: "customers"), from: entry, model: model)?.terms
        }
        #expect(terms == [StageTerms(isBackground: true, loadLimit: 8), nil])
    }

    @Test(arguments: [true, false])
    func `an older stage keeps nothing and serves one customer at a time`(isOlder: Bool) throws {
        var entry = core(1)
        let (stage, model) = (record(2, flags: isOlder ? [] : .separatesCaches), Digest(.zero))
        var outgoing = MessageQueue()
        let id = entry.client.newRequest()
        entry.client.open(
            id, model: model, chain: [StageAssignment(record: stage, layers: LayerRange(0, 6))],
            hiddenSize: 2, positionLimit: 8, customer: acme, at: .origin, into: &outgoing)
        let bytes = outgoing.next()?.bytes ?? []
        let offer = try #require(parse(bytes, from: record(1).id, model: model))
        #expect(offer.customer == (isOlder ? .owner : acme) && offer.allowsPrefixCache != isOlder)
        let closed = [acme, zenith, .owner].map { entry.client.nodesClosed(to: $0) }
        #expect(closed == [[], isOlder ? [stage.id] : [], []])
    }

    @Test(.built("bored")) func `a node reuses a prompt only for the customer who sent it`() throws
    {
        let mesh = try ProcessMesh(named: "separation")
        try mesh.start(0)
        let node = try mesh.address(0)
        try mesh.waitForLayers(0)
        let server = try CustomerServer(
            mesh, ["--peer", "\(node)", "--swarm", mesh.swarm, "--wait", "60", "--key", "mine"])
        let keys = ["mine", try server.add("acme"), try server.add("zenith")]
        func sharedCount(after keys: [String], isAbove floor: Int = -1) throws -> Int {
            for key in keys { #expect(try server.complete(key, promptCount: 70).status == 200) }
            return try eventually(within: .seconds(120), showing: server.running.output) {
                let run = try mesh.run(["counters", "--json", "--data", mesh.data(0)])
                return run.field("rowsShared").flatMap { Int($0) }.flatMap { $0 > floor ? $0 : nil }
            }
        }
        #expect(try sharedCount(after: keys) == 0)
        #expect(try sharedCount(after: [keys[1]], isAbove: 0) <= 70)
    }
}
