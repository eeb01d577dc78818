import Identity
import Pipelines
import Primitives
import Testing
import Wire

/// A stage is replaced while its last result is still in flight.
struct LateResultTests {
    /// A node's pipeline core and its outgoing messages.
    private final class Member {
        let record: NodeRecord
        var core: PipelineCore
        var outgoing = MessageQueue()
        var doneCount = 0

        init(_ seed: UInt64) {
            let keys = NodeKeys.seeded(seed, suite: .simulated)
            record = NodeRecord(keys: keys, sequence: 1, addresses: [])
            core = PipelineCore(keys: keys, record: record, puzzleBitCount: 0, firstNumber: 1)
            let holding = Holding(
                model: Digest(.zero), layers: LayerRange(0, 2), layerCount: 2, hasEnds: false)
            core.server.setHoldings([holding], acceptsStages: true)
        }

        func layer(_ layer: Int) -> StageAssignment {
            StageAssignment(record: record, layers: LayerRange(layer, layer + 1))
        }

        func work(at now: Instant) {
            while let event = core.nextEvent() {
                switch event {
                case .stage(.openCache(let offer)):
                    core.finish(
                        .cacheOpened(offer.request, refusal: nil, hasCachedRows: false), at: now,
                        into: &outgoing)
                case .stage(.compute(_, let step)):
                    core.finish(
                        .computed(step, output: step.rows, microseconds: 1), at: now,
                        into: &outgoing)
                case .stepDone: doneCount += 1
                default: break
                }
            }
        }
    }

    @Test func `a replacement gets the step that has come back without it`() {
        let members = (1...4).map(Member.init)
        let (entry, first, last, spare) = (members[0], members[1], members[2], members[3])
        var now = Instant.origin
        func exchange(but slow: Member? = nil) {
            while let sender = members.first(where: { $0 !== slow && !$0.outgoing.isEmpty }),
                let message = sender.outgoing.next(),
                let receiver = members.first(where: { $0.record.id == message.recipient })
            {
                receiver.core.receive(
                    message.bytes, from: sender.record.id, at: now, into: &receiver.outgoing)
                receiver.work(at: now)
            }
        }
        let id = entry.core.client.newRequest()
        func step(_ position: Int) {
            _ = entry.core.step(
                id, position: position, rowCount: 1, resultCount: 1, rows: [1, 2, 3, 4], at: now,
                into: &entry.outgoing)
        }
        entry.core.client.open(
            id, model: Digest(.zero), chain: [first.layer(0), last.layer(1)], hiddenSize: 1,
            positionLimit: 8, at: now, into: &entry.outgoing)
        exchange()
        step(0)
        exchange(but: last)
        entry.core.client.replace(
            id, layers: LayerRange(0, 1), with: [spare.layer(0)], at: now, into: &entry.outgoing)
        // The replacement gets a status query before the last stage has confirmed the relink.
        now = now + .milliseconds(600)
        entry.core.fire(at: now, into: &entry.outgoing)
        exchange(but: last)
        exchange()
        step(1)
        exchange()
        #expect(entry.doneCount == 2)
    }
}
