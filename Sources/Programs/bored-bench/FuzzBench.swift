import Glibc
import Gossip
import Identity
import JSON
import MeshNode
import Pairing
import Pieces
import Pipelines
import Platform
import Primitives
import Sessions
import Tasks
import Transformers
import Wire

/// A fuzzer that feeds mutated packets to a complete node, mutated messages to its protocol cores,
/// and mutated structures to individual decoders. A trap ends the program, and the same case count
/// and seed reproduce it.
struct FuzzBench {
    /// The number of fuzzing cases after which the node under test is replaced, because a node soon
    /// ignores peers that send garbage.
    private static let casesPerTarget = 2_000

    private var messages: Mutator
    private var parts: Mutator
    private var random: SeededRandom
    private var packetCount = 0
    private var messageCount = 0
    private var partCount = 0
    private var decodedCount = 0
    private var faults: [String] = []

    static func run(caseCount: Int, seed: UInt64) -> Int32 {
        let (messages, parts) = FuzzCorpus.make(seed: seed)
        var bench = FuzzBench(messages: messages, parts: parts, seed: seed)
        let time = seconds {
            var done = 0
            var round: UInt64 = 0
            while done < caseCount, bench.faults.isEmpty {
                let count = min(casesPerTarget, caseCount - done)
                bench.feed(FuzzRig(seed: seed &* 1_000_003 &+ round * 100), count)
                done += count
                round += 1
            }
        }
        // Each module takes a process, so a short run has only a few.
        let moduleCount = caseCount / (caseCount < 1_000_000 ? 5_000 : 200)
        bench.faults += ModuleFuzz.run(caseCount: moduleCount, seed: seed)
        bench.faults += FileSystemFuzz.run(caseCount: moduleCount / 2, seed: seed)
        bench.faults += TableFuzz.run(caseCount: caseCount / 200, seed: seed)
        bench.faults += ImageFuzz.run(caseCount: caseCount / 50, seed: seed)
        bench.tell(caseCount, seed, time)
        return bench.faults.isEmpty ? 0 : 1
    }

    private init(messages: [[UInt8]], parts: [[UInt8]], seed: UInt64) {
        random = SeededRandom(seed: seed)
        self.messages = Mutator(corpus: messages, random: random.split())
        self.parts = Mutator(corpus: parts, random: random.split())
    }

    private func tell(_ caseCount: Int, _ seed: UInt64, _ time: Double) {
        report("fuzz, seed \(seed)", "\(caseCount) cases in \(rounded(time)) s")
        report(
            "inputs",
            "\(packetCount) packets, \(messageCount) messages, \(partCount) message parts "
                + "(\(decodedCount) were well-formed)")
        for fault in faults { report("FOUND", fault) }
        if faults.isEmpty { report("found", "nothing") }
    }

    private mutating func feed(_ rig: FuzzRig, _ count: Int) {
        var packets = Mutator(corpus: rig.captured, random: random.split())
        let stranger = PeerAddress(10, 9, 9, 9, port: 9)
        let ids = rig.peers.map { $0.node.id }
        for index in 0..<count {
            switch random.below(4) {
            case 0:
                packetCount += 1
                let bytes = packets.next()
                let isStrange = random.below(2) == 0
                let from = isStrange ? stranger : rig.machines[1 + index % ids.count].address
                let answered = rig.throwPacket(bytes, from: from)
                if isStrange, answered > bytes.count {
                    faults.append("amplification: \(bytes.count) bytes in, \(answered) out")
                }
            case 1: decodeParts(parts.next())
            default:
                messageCount += 1
                let bytes = messages.next()
                if (try? GossipMessage(decoding: bytes)) != nil { decodedCount += 1 }
                rig.throwMessage(bytes, from: ids[random.below(ids.count)])
            }
            rig.tick()
        }
        // The target must still be connected to its peers.
        rig.run(for: .seconds(3))
        if rig.target.node.peerCount == 0 { faults.append("the target has lost all its peers") }
    }

    private mutating func decodeParts(_ bytes: [UInt8]) {
        partCount += 1
        if let record = try? NodeRecord(decoding: bytes) {
            decodedCount += 1
            if record.encoded != bytes { faults.append("a record does not round-trip") }
            _ = record.isAuthentic(suite: .sodium, puzzleBitCount: 0)
        }
        if let packet = PairingPacket(decoding: bytes) {
            decodedCount += 1
            if packet.encoded != bytes { faults.append("a pairing packet does not round-trip") }
        }
        if let ad = try? Ad(decoding: bytes) {
            decodedCount += 1
            _ = ad.isAuthentic(suite: .sodium, puzzleBitCount: 0)
        }
        var reader = ByteReader(bytes)
        if let state = try? SignedState(from: &reader) {
            decodedCount += 1
            _ = state.isAuthentic(suite: .sodium)
        }
        if let manifest = try? ModelManifest(decoding: bytes) {
            decodedCount += 1
            if manifest.encoded != bytes { faults.append("a manifest does not round-trip") }
        }
        reader = ByteReader(bytes)
        if (try? SignedManifest(from: &reader)) != nil { decodedCount += 1 }
        if (try? ModelShape(decoding: bytes)) != nil { decodedCount += 1 }
        let claim = 1 + random.below(random.below(10) == 0 ? Limits.messageByteCount : 4_096)
        if let plain = try? Compression.decompress(bytes, byteCount: claim) {
            decodedCount += 1
            if plain.count != claim { faults.append("LZ4 output has the wrong length") }
        }
    }
}

/// The fuzzer's well-formed seed inputs: the test vectors in `Tests/Vectors`, if that directory
/// exists, and one encoded structure of each kind.
enum FuzzCorpus {
    static func make(seed: UInt64) -> (messages: [[UInt8]], parts: [[UInt8]]) {
        var messages: [[UInt8]] = []
        for name in ["gossip", "kademlia", "pieces", "pipelines", "tasks"] {
            messages += vectors("Tests/Vectors/\(name).json")
        }
        let parts = made(seed) + vectors("Tests/Vectors/pairing.json")
        if messages.isEmpty {
            print("no test vectors (run from the repository root): using synthetic messages")
        }
        for kind in MessageKind.allCases {
            messages += parts.map { [kind.rawValue, 1, 2, 3, 4] + $0 }
            messages.append([kind.rawValue])
        }
        return (messages, parts)
    }

    /// Returns the bytes of every hexadecimal string in a JSON file.
    private static func vectors(_ path: String) -> [[UInt8]] {
        guard let text = try? FileBytes.read(path),
            let document = try? JSONValue(parsing: text)
        else { return [] }
        var found: [[UInt8]] = []
        var waiting = [document]
        while let value = waiting.popLast() {
            switch value {
            case .string(let text):
                if let bytes = bytes(hexadecimal: text), !bytes.isEmpty { found.append(bytes) }
            case .array(let values): waiting += values
            case .object(let object): waiting += object.values
            default: break
            }
        }
        return found
    }

    private static func made(_ seed: UInt64) -> [[UInt8]] {
        let keys = NodeKeys.seeded(seed)
        let address = PeerAddress(192, 0, 2, 1, port: 4_242)
        let record = NodeRecord(
            keys: keys, sequence: 3, addresses: [address, address], region: "eu")
        let model = Digest.of([1], for: .manifest)
        let holding = Holding(
            model: model, layers: LayerRange(1, 5), layerCount: 6, hasEnds: true)
        var state = NodeState(id: keys.id, sequence: 9)
        state.holdings = [holding]
        state.pending = [holding]
        let signed = SignedState(state, record: record, keys: keys)
        let ad = Ad(
            holding: holding, sequence: 2, lifetimeSeconds: 600, record: record, keys: keys)
        let pieces = (0...6).map { PieceEntry(byteCount: 1_000 + UInt64($0), root: model) }
        let manifest = ModelManifest(
            name: "fuzzed", license: "none", layerCount: 6, hiddenSize: 64, shape: [1, 2, 3],
            pieces: pieces)
        var (stateWriter, manifestWriter) = (ByteWriter(), ByteWriter())
        signed.write(into: &stateWriter)
        SignedManifest(manifest, keys: keys).write(into: &manifestWriter)
        let text = (0..<600).map { UInt8($0 / 7 % 11) }
        return [
            record.encoded, ad.encoded, stateWriter.bytes, manifest.encoded, manifestWriter.bytes,
            Compression.compress(text) ?? [], [UInt8](repeating: 0, count: 40),
        ].filter { !$0.isEmpty }
    }
}

/// A few nodes on an in-memory network in virtual time. The first node is the fuzzing target.
final class FuzzRig {
    /// A node on the fuzzer's in-memory network, with its address.
    final class Machine {
        var node: Node
        let address: PeerAddress

        init(_ node: consuming Node, at address: PeerAddress) {
            self.node = node
            self.address = address
        }
    }

    static let peerCount = 6
    private(set) var machines: [Machine] = []
    private(set) var now = Instant.origin + .seconds(1_000)
    private var outbox = Outbox()
    private var flights: [(bytes: [UInt8], from: PeerAddress, to: PeerAddress)] = []
    /// Datagrams that reached the node under test, which the fuzzer uses as seed inputs for packet
    /// mutation.
    private(set) var captured: [[UInt8]] = []
    private let model: SignedManifest

    init(seed: UInt64) {
        let pieces = (0...4).map { index in
            let digest = Digest.of([UInt8(index)], for: .chunk)
            return PieceEntry(byteCount: 512, root: PieceEntry.root(of: [digest]))
        }
        let manifest = ModelManifest(
            name: "fuzzed", license: "none", layerCount: 4, hiddenSize: 4, shape: [],
            pieces: pieces)
        model = SignedManifest(manifest, keys: .seeded(seed, suite: .simulated))
        var random = SeededRandom(seed: seed)
        for index in 0...Self.peerCount { add(index, seed, &random) }
        run(for: .seconds(4))
        let digest = model.manifest.digest
        for machine in machines.prefix(2) {
            _ = machine.node.openRequest(
                model: digest, positionLimit: 8, patience: .seconds(1), at: now, into: &outbox)
            settle(machine)
        }
        run(for: .seconds(1))
    }

    var target: Machine { machines[0] }
    var peers: ArraySlice<Machine> { machines.dropFirst() }

    private func add(_ index: Int, _ seed: UInt64, _ random: inout SeededRandom) {
        let keys = NodeKeys.seeded(seed &+ UInt64(index), suite: .simulated)
        let address = PeerAddress(10, 0, 0, UInt8(index + 1), port: 7_000)
        var settings = NodeSettings(swarm: SwarmKey(name: "fuzz"), firstSequence: 1_000)
        settings.suite = .simulated
        settings.puzzleBitCount = 0
        settings.sessions.puzzleBitCount = 0
        settings.memoryByteCount = 1 << 30
        settings.layerLimit = 2
        settings.taskSlotCount = 2
        let machine = Machine(
            Node(
                keys: keys, addresses: [address], settings: settings,
                entropy: Bytes32(random: &random), seed: random.next(), at: now),
            at: address)
        machines.append(machine)
        let whole = Array(repeating: PieceStatus.complete, count: 5)
        machine.node.addModel(model, pieces: whole, isServed: true, at: now, into: &outbox)
        settle(machine)
        machine.node.meet([PeerAddress(10, 0, 0, 1, port: 7_000)], at: now, into: &outbox)
        settle(machine)
    }

    /// Runs the fuzzer's in-memory network for some virtual time, delivering datagrams and firing
    /// timers.
    func run(for interval: Interval) {
        let end = now + interval
        while now < end {
            for machine in machines where machine.node.nextDeadline <= now {
                machine.node.fire(at: now, into: &outbox)
                settle(machine)
            }
            let landing = flights
            flights = []
            for flight in landing {
                guard let machine = machines.first(where: { $0.address == flight.to }) else {
                    continue
                }
                if machine === target, captured.count < 400 { captured.append(flight.bytes) }
                machine.node.receive(flight.bytes.span, from: flight.from, at: now, into: &outbox)
                settle(machine)
            }
            now = now + .milliseconds(1)
        }
    }

    /// Delivers a fuzzed datagram to the node under test, and returns the number of bytes that it
    /// sends back to `address`.
    func throwPacket(_ bytes: [UInt8], from address: PeerAddress) -> Int {
        target.node.receive(bytes.span, from: address, at: now, into: &outbox)
        return discard(to: address)
    }

    /// Delivers a fuzzed message to the node under test as if it had arrived over a peer's session.
    func throwMessage(_ bytes: [UInt8], from peer: NodeID) {
        target.node.receive(message: bytes, from: peer, at: now, into: &outbox)
        _ = discard(to: target.address)
    }

    /// Advances the fuzzer's virtual time, and fires only the timers of the node under test.
    func tick() {
        now = now + .microseconds(500)
        guard target.node.nextDeadline <= now else { return }
        target.node.fire(at: now, into: &outbox)
        _ = discard(to: target.address)
    }

    private func discard(to address: PeerAddress) -> Int {
        answerEffects(of: target)
        var byteCount = 0
        outbox.drain { bytes, target in if target == address { byteCount += bytes.count } }
        return byteCount
    }

    private func settle(_ machine: Machine) {
        answerEffects(of: machine)
        outbox.drain { bytes, target in
            flights.append((bytes.indices.map { bytes[$0] }, machine.address, target))
        }
    }

    private func answerEffects(of machine: Machine) {
        while let effect = machine.node.nextEffect() {
            switch effect {
            case .load(let model, let layers):
                machine.node.layersLoaded(
                    model: model, layers: layers, layerMicroseconds: 100, at: now, into: &outbox)
            case .stage(.openCache(let offer)):
                machine.node.finish(
                    .cacheOpened(offer.request, refusal: nil, hasCachedRows: false), at: now,
                    into: &outbox)
            case .stage(.compute(_, let step)) where step.isHashed:
                machine.node.finish(.rowsNotKnown(step), at: now, into: &outbox)
            case .stage(.compute(_, let step)):
                let output = step.rows.suffix(step.rows.count / step.rowCount * step.outputCount)
                machine.node.finish(
                    .computed(step, output: Array(output), microseconds: 1), at: now,
                    into: &outbox)
            case .event(.requestOpened(let ticket, _)):
                let rows = [UInt8](repeating: 1, count: 16)
                _ = machine.node.step(
                    ticket, position: 0, rowCount: 1, resultCount: 1, rows: rows, at: now,
                    into: &outbox)
            case .task(.inquire(let inquiry, let client)):
                machine.node.answerInquiry(
                    inquiry, of: client, refusal: nil, at: now, into: &outbox)
            case .task(.run(let token, let task)):
                let result = TaskResult(work: 1, output: task.description.parameters)
                machine.node.taskEnded(token, TaskEnding(.finished(result)), at: now, into: &outbox)
            case .readChunk(let token, _, _):
                machine.node.chunkRead(
                    token, bytes: [UInt8](repeating: 3, count: 512), at: now, into: &outbox)
            case .readChunkList(let token, _):
                machine.node.chunkListRead(token, digests: nil, at: now, into: &outbox)
            default: break
            }
        }
    }
}

/// Generates fuzzing inputs by randomly mutating a corpus.
struct Mutator {
    /// The well-formed inputs that the fuzzer mutates.
    var corpus: [[UInt8]]
    var random: SeededRandom

    private static let longVarints: [[UInt8]] = [
        [0xFF, 0x7F], [0xFF, 0xFF, 0x03], [0xFF, 0xFF, 0xFF, 0xFF, 0x0F],
        [0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0x7F],
        [0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0x01],
        [0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF], [0x80, 0x00],
    ]

    mutating func byte() -> UInt8 { UInt8(truncatingIfNeeded: random.next()) }

    mutating func noise(_ count: Int) -> [UInt8] { (0..<count).map { _ in byte() } }

    private mutating func sample() -> [UInt8] { corpus[random.below(corpus.count)] }

    /// Returns one fuzzing input: random bytes, or a corpus input that has been truncated,
    /// corrupted, spliced with another, or given an extreme length.
    mutating func next() -> [UInt8] {
        var bytes = sample()
        for _ in 0...random.below(3) { bytes = changed(bytes) }
        return bytes
    }

    private mutating func changed(_ input: [UInt8]) -> [UInt8] {
        guard !input.isEmpty else { return noise(random.below(64)) }
        var bytes = input
        let place = random.below(bytes.count)
        switch random.below(9) {
        case 0:
            // A valid first byte, followed by random bytes.
            return [bytes[0]] + noise(random.below(random.below(1_400) + 1))
        case 1: bytes.removeLast(bytes.count - place)
        case 2, 3:
            for _ in 0...random.below(6) {
                bytes[random.below(bytes.count)] ^= UInt8(1 << random.below(8))
            }
        case 4:
            let other = sample()
            bytes = bytes[..<place] + other.suffix(random.below(other.count + 1))
        case 5:
            let long = Self.longVarints[random.below(Self.longVarints.count)]
            bytes.replaceSubrange(place..<min(bytes.count, place + 1), with: long)
        case 6:
            for index in place..<min(bytes.count, place + 1 + random.below(8)) {
                bytes[index] = random.below(2) == 0 ? 0xFF : 0
            }
        case 7: bytes.insert(contentsOf: noise(1 + random.below(40)), at: place)
        default:
            let end = min(bytes.count, place + 1 + random.below(64))
            bytes.insert(contentsOf: bytes[place..<end], at: random.below(bytes.count + 1))
        }
        return bytes
    }
}
