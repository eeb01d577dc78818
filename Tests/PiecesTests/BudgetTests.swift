import Identity
import Pieces
import Primitives
import TestNetwork
import Testing
import Wire

@Suite struct `Moving pieces within limits` {
    let sample = Sample(chunkCount: 12, lastByteCount: Limits.chunkByteCount)

    private func budget(_ chunkCount: Int?, of index: Int, in network: PieceNetwork) {
        network.act(index) { core, now, outgoing in
            core.setBudget(
                byteCount: chunkCount.map { $0 * Limits.chunkByteCount }, at: now, into: &outgoing)
        }
    }

    @Test func `the nearest source gives what it can, the next ones the rest`() {
        let network = PieceNetwork(4)
        for index in 0..<3 { network.offer(sample, by: index) }
        // Nearest first: 1, then 0, then 2.
        network.fetch(sample, by: 3, from: [1, 0, 2], known: true)
        network.settle(limit: 12)
        let asked = network.order.map { $0.prefix(1) }
        #expect(asked.count { $0 == "1" } == 4)
        #expect(asked.count { $0 == "0" } == 4)
        network.settle()
        #expect(network.isComplete(sample, at: 3))
        // If one source can take all the requests, the nearest one serves every chunk.
        let small = Sample(chunkCount: 3, seed: 40)
        for index in 0..<3 { network.offer(small, by: index) }
        network.order = []
        network.fetch(small, by: 3, from: [2, 0, 1], known: true)
        network.settle()
        #expect(network.order.allSatisfy { $0.hasPrefix("2") } && network.order.count == 3)
    }

    @Test func `a fetch never takes more than the owner allows, and goes on when more is`() {
        let network = PieceNetwork(3)
        network.offer(sample, by: 0)
        network.offer(sample, by: 1)
        budget(5, of: 2, in: network)
        network.fetch(sample, by: 2, from: [0, 1], known: true)
        network.run(for: .minutes(5))
        #expect(network.nodes[2].stored.count == 5)
        #expect(network.failures(at: 2).isEmpty)
        budget(4, of: 2, in: network)
        network.run(for: .minutes(1))
        #expect(network.nodes[2].stored.count == 9)
        budget(nil, of: 2, in: network)
        network.settle()
        #expect(network.isComplete(sample, at: 2))
    }

    @Test(arguments: [true, false])
    func `a piece that the disk has no room for is given up before its bytes travel`(
        hasRoom: Bool
    ) {
        let network = PieceNetwork(2)
        network.offer(sample, by: 0)
        network.fetch(sample, by: 1, from: [0], known: true)
        let (root, digests) = (sample.entry.root, sample.digests)
        network.act(1) { core, now, outgoing in
            let token = core.checkList(of: root)
            core.chunkListRead(
                token, digests: hasRoom ? digests : nil, at: now, into: &outgoing)
        }
        #expect(network.failures(at: 1).isEmpty == hasRoom)
        network.settle()
        #expect(network.isComplete(sample, at: 1) == hasRoom)
    }

    @Test func `a source gives away no more than its owner allows, and others give the rest`() {
        let network = PieceNetwork(3)
        network.offer(sample, by: 0)
        network.offer(sample, by: 1)
        budget(2, of: 0, in: network)
        network.fetch(sample, by: 2, from: [0, 1], known: true)
        network.run(for: .seconds(5))
        #expect(network.isComplete(sample, at: 2))
        #expect(network.nodes[0].core.counters.chunksServed == 2)
        #expect(network.nodes[0].core.counters.requestsRefused > 0)
        // If the only source has spent its budget, the requester waits and retries.
        let other = Sample(chunkCount: 2, seed: 90)
        network.offer(other, by: 0)
        network.fetch(other, by: 2, from: [0], known: true)
        network.run(for: .minutes(3))
        #expect(!network.isComplete(other, at: 2) && network.failures(at: 2).isEmpty)
        budget(nil, of: 0, in: network)
        network.run(for: .minutes(2))
        #expect(network.isComplete(other, at: 2))
    }

    @Test func `a download waits for a disk that is behind, however long that takes`() {
        let network = PieceNetwork(2)
        network.offer(sample, by: 0)
        network.act(1) { core, now, outgoing in core.setDiskBehind(true, at: now, into: &outgoing) }
        network.fetch(sample, by: 1, from: [0], known: true)
        network.run(for: .minutes(10))
        #expect(network.order.isEmpty && network.failures(at: 1).isEmpty)
        network.act(1) { $0.setDiskBehind(false, at: $1, into: &$2) }
        network.settle()
        #expect(network.isComplete(sample, at: 1))
    }

    @Test func `while requests run, pieces take two slots and give two`() {
        let network = PieceNetwork(3)
        network.offer(sample, by: 0)
        network.offer(sample, by: 1)
        network.act(2) { core, _, _ in core.isYielding = true }
        network.fetch(sample, by: 2, from: [0, 1], known: true)
        network.settle(limit: 4)
        #expect(network.order.count == 2)
        network.settle()
        #expect(network.isComplete(sample, at: 2))
        // Three peers request chunks while the disk reads are pending. The third is refused.
        var core = PieceCore(suite: .simulated, seed: 1)
        core.isYielding = true
        core.offer(root: sample.entry.root, chunkCount: sample.entry.chunkCount)
        for number in 1...3 as ClosedRange<UInt64> {
            var asker = PieceCore(suite: .simulated, seed: number)
            var outgoing = MessageQueue()
            let id = NodeID(Bytes32(first: number, second: 0, third: 0, fourth: 0))
            asker.fetch(
                sample.entry, from: [NodeID(.zero)], knownChunkDigests: sample.digests,
                presentChunks: Array(1..<12), at: .origin, into: &outgoing)
            var answers = MessageQueue()
            while let letter = outgoing.next() {
                core.receive(letter.bytes, from: id, at: .origin, into: &answers)
            }
        }
        #expect(core.counters.requestsRefused == 1)
    }
}
