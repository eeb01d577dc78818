import MeshNode
import Pipelines
import Primitives
import TestFigures
import TestNetwork
import Testing
import Wire

/// More requests than nodes have room for.
@Suite struct `requests that wait in line` {
    /// Two holders of two layers each, and entries that have met them.
    private func village(_ network: NodeNetwork, entryCount: Int) -> (holders: [Peer], [Peer]) {
        let first = network.add(1, layers: 2)
        let second = network.add(2, meeting: [first.address], layers: 2)
        let entries = (0..<entryCount).map { number in
            network.add(UInt8(20 + number), meeting: [first.address])
        }
        let areReady = network.run(for: .seconds(30)) {
            [first, second].allSatisfy { $0.loaded(network.digest) != nil }
                && first.loaded(network.digest) != second.loaded(network.digest)
                && entries.allSatisfy {
                    $0.knows(first) && $0.knows(second)
                        && $0.node.manifest(network.digest) != nil
                }
        }
        #expect(areReady)
        network.run(for: .seconds(2))
        return ([first, second], entries)
    }

    @Test(.slow) func `are all served, ten times as many as there are places`() {
        let network = NodeNetwork()
        let (holders, entries) = village(network, entryCount: 40)
        for holder in holders { holder.cacheCountMaximum = 4 }
        let requests = entries.map { network.open($0, patience: .seconds(30)) }
        var ends = entries.map { _ in Instant.never }
        /// Each has its places for a second.
        func serve() -> Bool {
            for (index, entry) in entries.enumerated() where entry.opened[requests[index]] != nil {
                if ends[index] == .never { ends[index] = network.now + .seconds(1) }
                guard ends[index] <= network.now else { continue }
                network.with(entry) { $0.closeRequest(requests[index], at: network.now, into: &$1) }
            }
            return ends.allSatisfy { $0 <= network.now }
        }
        let areServed = network.run(for: .seconds(29)) { serve() }
        #expect(areServed)
        #expect(entries.allSatisfy { $0.failed.isEmpty })
    }

    @Test func `keep no place at a stage that has room`() {
        let network = NodeNetwork()
        let (holders, entries) = village(network, entryCount: 2)
        holders[1].cacheCountMaximum = 0
        let request = network.open(entries[0], patience: .seconds(60))
        var heldCount = 0
        for _ in 0..<200 {
            network.run(for: .milliseconds(100))
            heldCount += holders[0].caches.count
        }
        #expect(heldCount < 20, "of 200 looks")
        #expect(entries[0].failed.isEmpty)
        let loss = entries[0].waiting[request]
        guard case .failed(.stageLost(let loss)) = loss else {
            Issue.record("it waits for \(String(describing: loss))")
            return
        }
        #expect(loss.node == holders[1].id && loss.cause == .refused(.memory))
        holders[1].cacheCountMaximum = 1
        #expect(network.run(for: .seconds(5)) { entries[0].opened[request] != nil })
    }

    @Test(.slow) func `wait as long as their patience, however often they are refused`() {
        let network = NodeNetwork()
        let (holders, entries) = village(network, entryCount: 1)
        holders[1].cacheCountMaximum = 0
        let request = network.open(entries[0], patience: .minutes(10))
        network.run(for: .seconds(595))
        #expect(entries[0].failed.isEmpty)
        #expect(network.run(for: .seconds(10)) { entries[0].failed[request] != nil })
    }

    @Test func `know nodes that have the model and are not idle`() {
        let network = NodeNetwork()
        let (holders, entries) = village(network, entryCount: 1)
        for holder in holders {
            network.with(holder) { $0.setPresence(.paused, at: network.now, into: &$1) }
        }
        network.run(for: .seconds(3))
        let request = network.open(entries[0], patience: .seconds(4))
        #expect(network.run(for: .seconds(6)) { entries[0].failed[request] != nil })
        for end in [entries[0].waiting[request], entries[0].failed[request]] {
            guard case .holdersNotIdle(_, nodeCount: 2, .paused) = end else {
                Issue.record("said was \(String(describing: end))")
                return
            }
        }
    }
}
