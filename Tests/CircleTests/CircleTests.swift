import Circle
import Identity
import Primitives
import TestVectors
import Testing
import Wire

private func digest(_ number: Int) -> Digest { Digest.of([UInt8(number)], for: .token) }

@Suite struct SharedModelsTests {
    @Test(arguments: 0..<20 as Range<UInt64>)
    func `members agree on the pins, in whatever order they hear of them`(seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        let pins = (0..<120).map { _ in
            ModelPin(
                model: digest(random.below(50)), version: UInt64(random.below(40)),
                isPinned: random.below(2) == 0)
        }
        let members = (0..<3).map { _ in
            var models = SharedModels()
            for pin in pins.shuffled(using: &random) { _ = models.merge([pin]) }
            return models
        }
        #expect(members.allSatisfy { $0.pins == members[0].pins })
        #expect(members[0].pins.count == Limits.circlePinCount)
        #expect(try SharedModels(decoding: members[0].encoded) == members[0])
    }

    @Test func `a released model is kept on offer, and a request serves it again`() {
        var models = SharedModels()
        _ = models.merge([models.decision(about: digest(1), isPinned: true)])
        models.request(digest(2), isServed: true)
        #expect(models.entries.map(\.model) == [digest(1), digest(2)])
        _ = models.merge([models.decision(about: digest(1), isPinned: false)])
        #expect(models.entries.filter { !$0.isServed }.map(\.model) == [digest(1)])
        models.request(digest(1), isServed: true)
        #expect(models.entries.map(\.isServed) == [true, true])
        for number in 3..<30 { models.request(digest(number), isServed: false) }
        #expect(models.entries.filter(\.isServed).count == 2)
    }
}

@Suite struct CircleMessageTests {
    let alice = NodeID(digest(1).raw)
    let bob = NodeID(digest(2).raw)
    let eve = NodeID(digest(3).raw)
    let key = CircleKey.secret(Array(0..<16))

    @Test func `a proof works only from its sender to its recipient`() {
        var settings = CircleSettings()
        (settings.key, settings.name) = (key, "desk")
        var core = CircleCore(own: bob, isClient: false, settings: settings)
        var outgoing = MessageQueue()
        let bytes = CircleMessage.serveModel(digest(9)).encoded(
            proof: key.proof(from: alice, to: bob))
        let reflected = CircleMessage.hello.encoded(proof: key.proof(from: bob, to: eve))
        let ofFleet = CircleMessage.hello.encoded(proof: CircleKey.fleet.proof(from: eve, to: bob))
        for forged in [bytes, reflected, ofFleet, Array(bytes.prefix(9))] {
            let isTaken = core.receive(
                forged, from: eve, isClient: true, mayAddModels: true, at: .origin, into: &outgoing)
            #expect(!isTaken)
        }
        let (isSilent, event) = (outgoing.isEmpty, core.nextEvent())
        #expect(isSilent && event == nil && core.models.entries.isEmpty)
        let isTaken = core.receive(
            bytes, from: alice, isClient: true, mayAddModels: true, at: .origin, into: &outgoing)
        #expect(isTaken && core.models.entries.map(\.model) == [digest(9)])
    }

    @Test func `messages match the vectors, and no truncated one decodes`() throws {
        let vectors = try ByteVectors("circle.json")
        let (sender, recipient) = (
            NodeID(Bytes32(Array(repeating: 1, count: 32))),
            NodeID(Bytes32(Array(repeating: 2, count: 32)))
        )
        let model = Digest(Bytes32(Array(repeating: 3, count: 32)))
        let member = CircleMember(
            id: sender, name: "Zoë's laptop", servesDuring: [.userActive, .foreignLoad])
        var copy = ModelCopy(of: model, name: "tiny", hasPiece: (0...8).map { $0 % 8 == 0 })
        copy.origin = "a/b"
        (copy.kind, copy.isImported, copy.isDeletable) = (.reranker, true, true)
        (copy.stamp, copy.contextLength, copy.layerMicroseconds) = (1_800_000_000_123, 512, 40)
        (copy.byteCount, copy.layersByteCount, copy.storedByteCount) = (900, 800, 200)
        (copy.wantedByteCount, copy.fetchedByteCount) = (300, 100)
        var head = ModelCopy(of: Digest(sender.raw), name: "head", hasPiece: (0...4).map { $0 < 0 })
        (head.kind, head.stamp) = (.drafter, 1)
        var inventory = Inventory(of: sender)
        (inventory.name, inventory.freeByteCount) = ("desk", 1 << 40)
        inventory.copies = [copy, head]
        (inventory.takenAt, inventory.seenAt) = (1_800_000_000, 1_800_000_060)
        var wakeable = inventory
        wakeable.wakeTarget = WakeTarget(
            macAddress: [0, 0, 0x5E, 0, 0x53, 1], host: PeerAddress(192, 0, 2, 7, port: 0))
        wakeable.wakeMemoryMebibytes = 4_096
        var capacity = Capacity(for: model)
        (capacity.weightsPerSecond, capacity.memoryByteCount, capacity.freeByteCount) = (
            10_000_000_000, 8, 7
        )
        (capacity.cacheByteCount, capacity.usableByteCount, capacity.diskByteCount) = (3, 9, 300)
        (capacity.share, capacity.isStored) = (LayerRange(2, 9), (0..<9).map { $0 % 6 == 2 })
        let holding = Holding(model: model, layers: capacity.share, layerCount: 9, hasEnds: false)
        var record = ModelRecord(of: model, name: "tiny")
        (record.version, record.previous) = (copy.stamp, Digest(sender.raw))
        (record.source.name, record.source.commit) = ("a/B:Q8_0", "c0ffee")
        (record.source.files, record.source.isPlain) = (Digest(recipient.raw), true)
        record.sampling = #"{"top_k":5}"#
        let range = LoadedRange(model: model, layers: holding.layers, reason: .layout)
        let messages: [String: CircleMessage] = [
            "modelRecords": .records(own: [record], others: []),
            "askCapacity": .layers(.askCapacity(model)), "capacity": .layers(.capacity(capacity)),
            "holdLayers": .layers(.holdLayers(LayerRange(2, 200), of: model, .now)),
            "ownerLayers": .layers(.ownerLayers([OwnerHolding(holding, .ready)])),
            "keepModel": .layers(.keepModel(model, seconds: 300)),
            "loadedRanges": .layers(.loadedRanges([range])),
            "askInventory": .askInventory, "inventories": .inventories([inventory]),
            "deleteModel": .deleteModel([Deletion(of: model, on: recipient, stamp: copy.stamp)]),
            "setPause": .setPause(true), "wakeableInventories": .inventories([wakeable]),
            "circleHello": .hello, "circleMembers": .members([member]),
            "serveModel": .serveModel(model),
            "modelPins": .pins(
                [ModelPin(model: model, version: 300, isPinned: true)], isNews: true),
            "keepPiece": .keepPiece(PieceEntry(byteCount: 1_000_000, root: model)),
            "pieceKept": .pieceKept(root: model, isKept: true),
        ]
        for (name, message) in messages {
            let bytes = try vectors[name]
            #expect(message.encoded(proof: key.proof(from: sender, to: recipient)) == bytes)
            #expect(try CircleMessage.decode(bytes).message == message)
            for count in 0..<bytes.count {
                #expect((try? CircleMessage.decode(Array(bytes.prefix(count)))) == nil)
            }
        }
    }
}
