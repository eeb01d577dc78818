import Identity
import Primitives
import Tasks
import TestVectors
import Testing

/// Holds the exchange that Python computed from Protocol.md with a worker.
@Suite struct BacklogVectorTests {
    @Test func `a worker answers each fill with the bytes of the specification`() throws {
        let vectors = try ByteVectors("backlogs.json")
        let keys = NodeKeys(onlySigningWith: Bytes32(0..<UInt8(32)))
        var (core, now) = (TaskCore(keys: keys, slotCount: 1, seed: 1), Instant.origin)
        let client = TaskPeer(BacklogRig.Member(0).profile)
        func expectSent(_ name: String?) throws {
            var sent: [[UInt8]] = []
            for case .send(let message) in core.output.takeEvents() { sent.append(message.bytes) }
            #expect(try sent == (name.map { [try vectors[$0]] } ?? []), "\(name ?? "nothing")")
            for bytes in sent { #expect(try BacklogStatus(decoding: bytes).encoded == bytes) }
        }
        func exchange(_ name: String, for reply: String?) throws {
            let fill = try BacklogFill(decoding: vectors[name])
            #expect(try fill.encoded == vectors[name])
            core.receive(fill, from: client, at: now)
            try expectSent(reply)
        }
        try exchange("first", for: "empty")
        try exchange("fill", for: "gaveUp")
        let started = [core.backlogs.start(), core.backlogs.start()].compactMap { $0 }
        try #require(started.map(\.hint) == [[500], []])
        #expect(try started[1].task.encoded == vectors["parameters"])
        #expect(started[1].task.prompt == [1, 300, 70_000] && started[1].task.positionLimit == 40)
        // An unacknowledged result would be repeated after half a minute.
        core.receive(
            try BacklogFill(decoding: vectors["wrongChecksum"]).closing([4]), from: client, at: now)
        _ = core.output.takeEvents()
        now = now + .hours(1)
        core.end(started[0], tokens: [500, 7, 2], cachedCount: 1, at: now)
        try expectSent("finished")
        core.backlogs.note([8, 9], of: started[1])
        try exchange("wrongChecksum", for: "inventory")
        core.backlogs.note([8, 9, 10], of: started[1])
        core.setBacklogRefusals([.busy], at: now)
        try expectSent("busy")
        try exchange("last", for: nil)
        #expect(core.backlogs.purposes.isEmpty)
        // The last fill has overtaken this one.
        core.receive(try BacklogFill(decoding: vectors["fill"]), from: client, at: now)
        #expect(core.backlogs.start() == nil)
    }
}

extension BacklogFill {
    fileprivate func closing(_ tickets: [UInt64]) -> BacklogFill {
        var fill = self
        fill.closed = tickets
        return fill
    }
}
