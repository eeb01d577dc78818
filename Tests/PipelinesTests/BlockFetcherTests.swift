import Identity
import Pipelines
import Primitives
import TestVectors
import Testing
import Wire

@Suite struct `fetching cache blocks` {
    private let request = RequestID(entry: NodeID(.zero), number: 1)

    private func name(_ number: Int) -> Digest { Digest.of(Digest(.zero), number, for: .prefix) }

    /// Fetches four blocks, in which file 10 b + l has layer l, and 10 b + 9 is a state.
    ///
    /// - Parameter disks: The files of each peer, or nil for one that is silent.
    /// - Returns: The files that were stored, in ascending order.
    private func fetch(
        from disks: [[Int]?], hasStates: Bool = false, size: Int = 10, delay: Interval = .zero
    ) throws -> [Int] {
        var (fetcher, now) = (BlockFetcher(), Instant.origin)
        var outgoing = MessageQueue()
        let peers = disks.indices.map { NodeID(name($0).raw) }
        let blocks = [0, 10, 20, 30].map {
            MissingBlocks.Block(
                keyValues: [name($0), name($0 + 1)], states: hasStates ? [name($0 + 9)] : [])
        }
        var events = fetcher.begin(
            MissingBlocks(blocks, layerTime: .seconds(1)), for: request, from: peers, at: now,
            into: &outgoing)
        while fetcher.nextDeadline != .never {
            guard let sent = outgoing.next() else {
                now = fetcher.nextDeadline
                events += fetcher.fire(at: now, into: &outgoing)
                continue
            }
            guard let held = peers.firstIndex(of: sent.recipient).flatMap({ disks[$0] })?.map(name)
            else { continue }
            var reply = try BlockMessage(decoding: sent.bytes)
            if case .askBlocks(let number, let names) = reply {
                reply = .blocksHeld(number, names.map(held.contains))
            } else if case .askBlock(let number, let name, let offset) = reply {
                let count = held.contains(name) ? min(size - offset, Limits.blockPartByteCount) : 0
                reply = .blockPart(number, name: name, bytes: Array(repeating: 1, count: count))
                now = now + delay
            }
            events += fetcher.fire(at: now, into: &outgoing)
            events += fetcher.receive(reply, from: sent.recipient, at: now, into: &outgoing)
        }
        #expect(events.last == .ended(request))
        let whole = [UInt8](repeating: 1, count: size)
        return (0..<40).filter { events.contains(.store(name: name($0), bytes: whole)) }
    }

    @Test(arguments: [10, 1 << 20, 3 << 19])
    func `takes whole blocks from several peers, up to the first gap`(size: Int) throws {
        #expect(
            try fetch(from: [[0, 10, 20, 30], nil, [1, 11, 31]], size: size) == [0, 1, 10, 11])
    }

    @Test func `ends at the last recurrent state`() throws {
        #expect(
            try fetch(from: [[0, 1, 9, 10, 11, 19, 20, 21]], hasStates: true) == [0, 1, 10, 11, 19])
        #expect(try fetch(from: [[0, 1]], hasStates: true).isEmpty)
    }

    @Test func `stops when computing would be faster`() throws {
        let all = [0, 1, 10, 11, 20, 21, 30, 31]
        #expect(try fetch(from: [all], delay: .milliseconds(900)) == all)
        #expect(try fetch(from: [all], delay: .milliseconds(1_900)) == [0, 1])
    }

    /// Plays a peer that holds some files, and returns those that the fetcher stores.
    private func copy(_ fetcher: inout BlockFetcher, held: [Int], limit: Int = .max) throws -> [Int]
    {
        let now = fetcher.nextDeadline
        var outgoing = MessageQueue()
        var events = fetcher.fire(at: now, into: &outgoing)
        while events.count < limit, let sent = outgoing.next() {
            var reply = try BlockMessage(decoding: sent.bytes)
            if case .askBlocks(let number, let names) = reply {
                reply = .blocksHeld(number, names.map(held.map(name).contains))
            } else if case .askBlock(let number, let name, _) = reply {
                reply = .blockPart(number, name: name, bytes: [1])
            }
            events += fetcher.receive(reply, from: sent.recipient, at: now, into: &outgoing)
        }
        return (0..<40).filter { events.contains(.store(name: name($0), bytes: [1])) }
    }

    /// A fetcher whose last stage has just closed, and which wants ten files.
    private func afterRequest() -> BlockFetcher {
        var fetcher = BlockFetcher()
        fetcher.stageClosed(request, isLast: true, at: .origin)
        fetcher.copy((0..<10).map(name), from: [NodeID(.zero)])
        return fetcher
    }

    @Test func `copies what peers hold soon after a request, and asks only once`() throws {
        var fetcher = afterRequest()
        #expect(fetcher.nextDeadline == .origin + .seconds(1))
        #expect(try copy(&fetcher, held: [0, 1, 5, 20]) == [0, 1, 5])
        #expect(fetcher.nextDeadline == .never)
    }

    @Test func `interrupts a copy for a stage, and resumes it afterward`() throws {
        var fetcher = afterRequest()
        #expect(try copy(&fetcher, held: Array(0..<10), limit: 3) == [0, 1, 2])
        fetcher.stageOpened()
        fetcher.stageClosed(request, isLast: false, at: .origin + .seconds(2))
        #expect(fetcher.nextDeadline == .never)
        fetcher.stageClosed(request, isLast: true, at: .origin + .seconds(3))
        #expect(try copy(&fetcher, held: Array(0..<10)) == Array(3..<10))
    }

    @Test func `copies nothing into a cache that was erased`() {
        var fetcher = afterRequest()
        fetcher.cancelCopies()
        #expect(fetcher.nextDeadline == .never)
    }

    @Test func `uses the messages of the specification`() throws {
        let vectors = try ByteVectors("blocks.json")
        let (name, key) = (Digest(try vectors.raw("name")), Digest(try vectors.raw("key")))
        let messages: [String: BlockMessage] = [
            "askBlocks": .askBlocks(9, names: [name, key]),
            "blocksHeld": .blocksHeld(9, [true, false]),
            "askBlock": .askBlock(9, name: name, offset: 1 << 20),
            "blockPart": .blockPart(9, name: name, bytes: Array("abc".utf8)),
            "eraseBlocks": .eraseBlocks(0),
        ]
        for (label, message) in messages {
            let bytes = try vectors[label]
            #expect(try message.encoded == bytes && BlockMessage(decoding: bytes) == message)
            #expect(
                bytes.indices.allSatisfy {
                    (try? BlockMessage(decoding: Array(bytes[..<$0]))) == nil
                })
        }
        var sequence = TagSequence(key: Digest(Bytes32(Array(repeating: 7, count: 32))))
        for token in [3, 4, 7] { sequence.append(token: token) }
        let id = RequestID(entry: NodeID(Bytes32(Array(repeating: 1, count: 32))), number: 5)
        #expect(
            try RowTags(id, seat: 2, position: 0, limit: 2, tags: sequence.tags).encode()
                == vectors["tagRows"])
    }
}
