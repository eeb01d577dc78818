import Identity
import Pieces
import Primitives
import TestNetwork
import Testing
import Wire

@Suite struct `Fetching a piece` {
    let sample = Sample(chunkCount: 9)

    @Test func `every chunk arrives verified from two sources`() {
        let network = PieceNetwork(3)
        network.offer(sample, by: 0)
        network.offer(sample, by: 1)
        network.fetch(sample, by: 2, from: [0, 1])
        network.settle()
        #expect(network.isComplete(sample, at: 2))
        #expect(network.nodes[2].stored.values == sample.chunks)
        #expect(network.nodes[0].core.counters.chunksServed > 0)
        #expect(network.nodes[1].core.counters.chunksServed > 0)
        #expect(network.nodes[2].core.nextDeadline == .never)
    }

    @Test func `no source is asked for more than four chunks at once`() {
        let network = PieceNetwork(2)
        network.offer(sample, by: 0)
        network.fetch(sample, by: 1, from: [0], known: true)
        // Four requests are in flight. Once they are delivered, the source has made four reads.
        network.settle(limit: 4)
        #expect(network.order.count == 4)
        #expect(network.nodes[0].core.counters.requestsRefused == 0)
        network.settle()
        #expect(network.isComplete(sample, at: 1))
    }

    @Test(arguments: [true, false])
    func `a chunk may take a minute if its data keeps arriving`(isTrickling: Bool) {
        let network = PieceNetwork(2)
        (network.link.latency, network.isTrickling) = (.seconds(30), isTrickling)
        network.offer(sample, by: 0)
        network.fetch(sample, by: 1, from: [0], known: true)
        network.run(for: .minutes(4))
        #expect(network.isComplete(sample, at: 1) == isTrickling)
    }

    @Test func `a source that vanishes midway is replaced by the other`() {
        let network = PieceNetwork(3)
        network.offer(sample, by: 0)
        network.offer(sample, by: 1)
        network.fetch(sample, by: 2, from: [0, 1], known: true)
        network.settle(limit: 6)
        network.nodes[0].isUp = false
        network.settle()
        #expect(!network.isComplete(sample, at: 2))
        network.run(for: .seconds(60))
        #expect(network.isComplete(sample, at: 2))
        #expect(network.nodes[2].core.counters.requestsMissed > 0)
    }

    @Test func `news that a peer is gone needs no timeout`() {
        let network = PieceNetwork(3)
        network.offer(sample, by: 0)
        network.offer(sample, by: 1)
        network.fetch(sample, by: 2, from: [0, 1], known: true)
        network.nodes[0].isUp = false
        let gone = network.nodes[0].id
        network.act(2) { core, now, outgoing in core.peerGone(gone, at: now, into: &outgoing) }
        network.settle()
        #expect(network.isComplete(sample, at: 2))
        #expect(network.nodes[2].core.counters.requestsMissed == 0)
    }

    @Test func `a lying source is banned and its chunks come from the other`() {
        let network = PieceNetwork(3)
        network.offer(sample, by: 0)
        network.offer(sample, by: 1)
        network.nodes[0].tamper = { bytes in
            guard bytes[0] == MessageKind.chunk.rawValue else { return bytes }
            return bytes.dropLast() + [bytes[bytes.count - 1] ^ 1]
        }
        network.fetch(sample, by: 2, from: [0, 1])
        network.settle()
        #expect(network.isComplete(sample, at: 2))
        #expect(network.nodes[2].core.counters.wrongAnswers == 1)
        #expect(network.nodes[2].stored.values == sample.chunks)
        // The source is banned for ten minutes, and is then tried again.
        let other = Sample(chunkCount: 1, seed: 77)
        network.offer(other, by: 0)
        network.nodes[0].tamper = nil
        network.fetch(other, by: 2, from: [0])
        network.run(for: .seconds(40))
        #expect(network.failures(at: 2) == [.noSources])
        network.run(for: .minutes(10))
        network.fetch(other, by: 2, from: [0])
        network.settle()
        #expect(network.isComplete(other, at: 2))
    }

    @Test func `a list that the root denies is refused`() {
        let network = PieceNetwork(2)
        network.offer(sample, by: 0)
        network.nodes[0].tamper = { bytes in
            bytes[0] == MessageKind.chunkList.rawValue
                ? bytes.dropLast() + [bytes[bytes.count - 1] ^ 1] : bytes
        }
        network.fetch(sample, by: 1, from: [0])
        network.run(for: .seconds(31))
        #expect(network.nodes[1].core.counters.wrongAnswers == 1)
        #expect(network.failures(at: 1) == [.noSources])
    }

    @Test func `a fetch goes on where an earlier one ended`() {
        let network = PieceNetwork(2)
        network.offer(sample, by: 0)
        network.fetch(sample, by: 1, from: [0], known: true, present: [0, 2, 4, 6, 8])
        network.settle()
        #expect(network.isComplete(sample, at: 1))
        #expect(network.nodes[1].stored.keys == [1, 3, 5, 7])
        #expect(network.nodes[0].core.counters.chunksServed == 4)
    }

    @Test func `a piece that is whole is complete at once`() {
        let network = PieceNetwork(1)
        network.fetch(sample, by: 0, from: [], present: Array(0..<9))
        #expect(network.isComplete(sample, at: 0))
    }

    @Test func `a list kept wrongly is asked for again`() {
        let network = PieceNetwork(2)
        network.offer(sample, by: 0)
        let (entry, id) = (sample.entry, network.nodes[0].id)
        network.act(1) { core, now, outgoing in
            core.fetch(
                entry, from: [id], knownChunkDigests: [entry.root], presentChunks: [], at: now,
                into: &outgoing)
        }
        network.settle()
        #expect(network.isComplete(sample, at: 1))
    }

    @Test func `who does not have it is not asked twice, and patience ends`() {
        let network = PieceNetwork(2)
        network.fetch(sample, by: 1, from: [0])
        network.settle()
        #expect(network.nodes[1].core.counters.refusalsMet == 1)
        #expect(network.failures(at: 1).isEmpty)
        network.run(for: .seconds(29))
        #expect(network.failures(at: 1).isEmpty)
        network.run(for: .seconds(2))
        #expect(network.failures(at: 1) == [.noSources])
    }

    @Test func `a source announced in time saves a lonely fetch`() {
        let network = PieceNetwork(2)
        network.fetch(sample, by: 1, from: [])
        network.run(for: .seconds(20))
        network.offer(sample, by: 0)
        let (root, id) = (sample.entry.root, network.nodes[0].id)
        network.act(1) { core, now, outgoing in
            core.addSources([id], for: root, at: now, into: &outgoing)
        }
        network.settle()
        network.run(for: .seconds(60))
        #expect(network.isComplete(sample, at: 1))
        #expect(network.failures(at: 1).isEmpty)
    }

    @Test func `a cancelled fetch asks nobody and tells nothing`() {
        let network = PieceNetwork(2)
        network.offer(sample, by: 0)
        network.fetch(sample, by: 1, from: [0], known: true)
        network.nodes[1].core.cancel(root: sample.entry.root)
        network.settle()
        network.run(for: .seconds(60))
        #expect(!network.isComplete(sample, at: 1))
        #expect(network.failures(at: 1).isEmpty)
        #expect(network.nodes[1].core.counters.repliesUnexpected == 4)
    }

    @Test func `a piece with more chunks than a list may have fails at once`() {
        let network = PieceNetwork(1)
        let huge = PieceEntry(byteCount: 1 << 39, root: sample.entry.root)
        network.act(0) { core, now, outgoing in
            core.fetch(
                huge, from: [], knownChunkDigests: nil, presentChunks: [], at: now, into: &outgoing)
        }
        #expect(network.failures(at: 0) == [.overLimit])
    }

    @Test func `chunks are requested in the file's order`() {
        func order() -> [String] {
            let network = PieceNetwork(3)
            network.offer(sample, by: 0)
            network.offer(sample, by: 1)
            network.fetch(sample, by: 2, from: [0, 1])
            network.settle()
            return network.order
        }
        let first = order()
        #expect(first == order())
        #expect(first.count == 9)
        let inOrder = first.compactMap { $0.split(separator: ":").last.flatMap { Int($0) } }
        #expect(inOrder == Array(0..<9))
    }
}

@Suite struct `Manifests` {
    let keys = NodeKeys.seeded(5, suite: .simulated)
    let sample = Sample(chunkCount: 1)

    @Test func `a manifest is found by digest and by name`() {
        let signed = sample.manifest(name: "tiny", keys: keys)
        for query in [ManifestQuery.digest(signed.manifest.digest), .name("tiny")] {
            let network = PieceNetwork(3)
            network.nodes[1].core.offer(signed)
            ask(network, query)
            #expect(arrived(network) == [signed])
            #expect(network.nodes[1].core.manifests(named: "tiny") == [signed])
        }
    }

    @Test func `nobody having it ends the search`() {
        let network = PieceNetwork(3)
        ask(network, .name("tiny"))
        #expect(missing(network) == [.name("tiny")])
    }

    @Test func `silence ends the search after three seconds`() {
        let network = PieceNetwork(3)
        network.nodes[1].isUp = false
        network.nodes[2].isUp = false
        ask(network, .name("tiny"))
        #expect(missing(network).isEmpty)
        network.run(for: .seconds(3))
        #expect(missing(network) == [.name("tiny")])
    }

    @Test func `of the models that are only heard of the latest are kept, beside all others`() {
        var core = PieceCore(suite: .simulated, seed: 1)
        let heard = (0..<400).map { sample.manifest(name: "heard \($0)", keys: keys) }
        let own = sample.manifest(name: "own", keys: keys)
        for manifest in heard { core.keepHeard(manifest) }
        // A manifest that is explicitly offered no longer counts as merely overheard.
        core.offer(heard[300])
        core.offer(own)
        for manifest in heard[..<200] { core.keepHeard(manifest) }
        let kept = heard.indices.filter { core.manifest(heard[$0].manifest.digest) != nil }
        #expect(kept == Array(72..<200) + [300])
        #expect(core.manifest(own.manifest.digest) == own)
        #expect(core.counters.offersDropped == 0)
    }

    @Test func `another manifest than asked for, or a forged one, is a lie`() {
        let signed = sample.manifest(name: "tiny", keys: keys)
        let other = sample.manifest(name: "other", keys: keys)
        let network = PieceNetwork(3)
        network.nodes[1].core.offer(signed)
        network.nodes[1].tamper = { bytes in
            guard bytes[0] == MessageKind.manifest.rawValue else { return bytes }
            var writer = ByteWriter()
            writer.write(bytes[0..<5])
            other.write(into: &writer)
            return writer.bytes
        }
        network.nodes[2].core.offer(signed)
        network.nodes[2].tamper = { $0.dropLast() + [$0[$0.count - 1] ^ 1] }
        ask(network, .name("tiny"))
        #expect(arrived(network).isEmpty)
        #expect(network.nodes[0].core.counters.wrongAnswers == 2)
        #expect(missing(network) == [.name("tiny")])
    }

    private func ask(_ network: PieceNetwork, _ query: ManifestQuery) {
        let peers = network.nodes.dropFirst().map(\.id)
        network.act(0) { core, now, outgoing in
            core.findManifest(query, from: peers, at: now, into: &outgoing)
        }
        network.settle()
    }

    private func arrived(_ network: PieceNetwork) -> [SignedManifest] {
        network.nodes[0].events.compactMap {
            if case .manifestArrived(let manifest) = $0 { manifest } else { nil }
        }
    }

    private func missing(_ network: PieceNetwork) -> [ManifestQuery] {
        network.nodes[0].events.compactMap {
            if case .manifestMissing(let query) = $0 { query } else { nil }
        }
    }
}

@Suite struct `Hostile messages` {
    @Test(arguments: [UInt64(11), 12, 13])
    func `random and cut messages change nothing but counters`(seed: UInt64) {
        var random = SeededRandom(seed: seed)
        let sample = Sample(chunkCount: 2)
        let network = PieceNetwork(2)
        network.offer(sample, by: 0)
        let sender = network.nodes[1].id
        for _ in 0..<2_000 {
            var bytes = (0..<random.below(80)).map { _ in UInt8(truncatingIfNeeded: random.next()) }
            if !bytes.isEmpty { bytes[0] = 0x30 + UInt8(random.below(8)) }
            network.act(0) { core, now, outgoing in
                core.receive(bytes, from: sender, at: now, into: &outgoing)
            }
        }
        let counters = network.nodes[0].core.counters
        #expect(
            counters.messagesMalformed + counters.requestsRefused
                + counters.repliesUnexpected == 2_000)
        #expect(network.nodes[0].events.isEmpty)
        #expect(network.nodes[0].core.nextDeadline == .never)
    }

    @Test func `an asker beyond four reads is refused as busy`() {
        var core = PieceCore(suite: .simulated, seed: 1)
        let root = Digest(Bytes32(first: 9, second: 0, third: 0, fourth: 0))
        let asker = NodeID(Bytes32(first: 2, second: 0, third: 0, fourth: 0))
        core.offer(root: root, chunkCount: 100)
        var outgoing = MessageQueue()
        for index in 0..<6 {
            var writer = ByteWriter()
            writer.write(MessageKind.askChunk.rawValue)
            writer.write(UInt32(index))
            writer.write(root)
            writer.writeVarint(index)
            core.receive(writer.bytes, from: asker, at: .origin, into: &outgoing)
        }
        let refusals = outgoing.count
        #expect(refusals == 2)
        let busy = outgoing.next()
        #expect(busy?.bytes == [0x36, 4, 0, 0, 0, 1])
        let refused = core.counters.requestsRefused
        #expect(refused == 2)
        var tokens: [ReadToken] = []
        while let event = core.nextEvent() {
            if case .readChunk(let token, root, _) = event { tokens.append(token) }
        }
        #expect(tokens.count == 4)
        // The piece is withdrawn during the read: the shell returns nil, and the peer gets
        // `absent`.
        core.withdraw(root: root)
        core.chunkRead(tokens[0], bytes: nil, at: .origin, into: &outgoing)
        core.chunkRead(tokens[0], bytes: nil, at: .origin, into: &outgoing)
        _ = outgoing.next()
        let absent = outgoing.next()
        #expect(absent?.bytes == [0x36, 0, 0, 0, 0, 0])
        let left = outgoing.count
        #expect(left == 0)
    }

    @Test func `a chunk over its size is malformed`() {
        var core = PieceCore(suite: .simulated, seed: 1)
        var outgoing = MessageQueue()
        var writer = ByteWriter()
        writer.write(MessageKind.chunk.rawValue)
        writer.write(UInt32(1))
        writer.write(Digest(.zero))
        writer.writeVarint(0)
        writer.write(Array(repeating: 0, count: Limits.chunkByteCount + 1))
        core.receive(writer.bytes, from: NodeID(.zero), at: .origin, into: &outgoing)
        let malformed = core.counters.messagesMalformed
        #expect(malformed == 1)
        let left = outgoing.count
        #expect(left == 0)
    }
}
