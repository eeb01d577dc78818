import Groups
import Primitives
import Testing

/// A leader and its helpers in virtual time. The cores are the real ones. Computing a cell takes
/// time, and gives a hash of its place and its input.
final class SimulatedGroup {
    final class Member {
        /// The bytes of weights that it reads per second.
        let speed: Double
        var shareLimit = Share.whole
        var (isUp, isHonest) = (true, true)
        fileprivate var core = ExchangeHelper()
        fileprivate var inbox: [[UInt8]] = []
        fileprivate var isComputing = false

        init(speed: Double) { self.speed = speed }
    }

    private enum Event {
        case request([UInt8], helper: Int)
        case chunkDone(helper: Int)
        case result([UInt8])
    }

    /// The (outputs, inputs, is gated) of the four matmuls in a layer of an 8B model.
    static let layer = [
        (6_144, 4_096, false), (4_096, 4_096, false), (14_336, 4_096, true), (4_096, 14_336, false),
    ]
    static let cable = SimulatedLink(latency: .microseconds(100), jitter: .microseconds(20))

    let helpers: [Member]
    var link: SimulatedLink
    private(set) var now = Instant.origin
    private(set) var reports: [ExchangeReport] = []
    /// The number of cells that differed from the leader's own, when their exchange ended.
    private(set) var wrongCount = 0
    private let speed: Double
    private var leader: ExchangeLeader
    private var events = EventQueue<Event>()
    private var random: SeededRandom
    private var (sendFreeAt, receiveFreeAt) = (Instant.origin, Instant.origin)
    private var results: [Int] = []

    init(
        speed: Double, helpers: [Member], link: SimulatedLink = cable, isForced: Bool = false,
        seed: UInt64 = 1
    ) {
        (self.speed, self.helpers, self.link) = (speed, helpers, link)
        random = SeededRandom(seed: seed)
        leader = ExchangeLeader(isForced: isForced, seed: seed)
        var outbox = Outbox()
        let links = helpers.enumerated().map { index, helper in
            GroupLink(
                number: UInt32(index + 1), key: Bytes32(Array(repeating: UInt8(index), count: 32)),
                address: PeerAddress(10, 0, 0, 1, port: 0), shareLimit: helper.shareLimit)
        }
        for (helper, link) in zip(helpers, links) { helper.core.add(link, into: &outbox) }
        leader.setLinks(links)
    }

    /// Runs layers, and returns how many times as fast that was as the leader alone.
    @discardableResult
    func run(layerCount: Int, rowCount: Int = 1) -> Double {
        let start = now
        var byteCount = 0
        for _ in 0..<layerCount {
            for (outputCount, inputCount, isGated) in Self.layer {
                let matmul = Matmul(
                    piece: 1, byteOffset: 0, format: 1, outputCount: outputCount,
                    inputCount: inputCount, rowCount: rowCount)
                byteCount += matmul.panelCount * Self.byteCount(ofPanel: matmul, isGated: isGated)
                exchange(matmul, isGated: isGated)
            }
        }
        return Double(byteCount) / speed / now.since(start).seconds
    }

    private static func byteCount(ofPanel matmul: Matmul, isGated: Bool) -> Int {
        matmul.inputCount * (isGated ? 36 : 18)
    }

    private static func value(panel: Int, row: Int, _ request: ExchangeRequest) -> Int {
        let (first, last) = (request.inputStart(of: 0), request.byteCount - 1)
        return (panel * 31 + row * 7 + Int(request.bytes[first]) + Int(request.bytes[last])) % 251
    }

    private func time(of slices: [MatmulSlice], _ request: ExchangeRequest, _ speed: Double)
        -> Interval
    {
        let size = Self.byteCount(ofPanel: request.matmuls[0], isGated: request.gating != nil)
        let byteCount = slices.reduce(0) { $0 + $1.panels.count * size }
        return .nanoseconds(Int(Double(byteCount) / speed * 1e7) * (95 + random.below(11)))
    }

    // MARK: the leader

    private func exchange(_ matmul: Matmul, isGated: Bool) {
        leader.removeAll()
        leader.request.gating = isGated ? Gating(activation: 1, byteOffset: 0) : nil
        let isAdded = leader.add(
            matmul,
            weightByteCount: matmul.panelCount * Self.byteCount(ofPanel: matmul, isGated: isGated),
            inputByteCount: matmul.rowCount * matmul.inputCount / 32 * 36)
        #expect(isAdded)
        for offset in [leader.request.inputStart(of: 0), leader.request.byteCount - 1] {
            leader.request.bytes[offset] = UInt8(random.below(256))
        }
        results = Array(repeating: -1, count: leader.request.cellCount)
        if leader.begin(at: now) { sendRequests() }
        complete(matmul)
        for helper in helpers.indices {
            guard let cell = leader.cellToCheck(of: helper),
                results[cell.panel * matmul.rowCount + cell.row]
                    != Self.value(panel: cell.panel, row: cell.row, leader.request)
            else { continue }
            leader.reject(helper)
            complete(matmul)
        }
        let request = leader.request
        wrongCount += results.indices.count {
            results[$0]
                != Self.value(panel: $0 / matmul.rowCount, row: $0 % matmul.rowCount, request)
        }
        if let report = leader.end(at: now) { reports.append(report) }
    }

    private func sendRequests() {
        var outbox = Outbox(capacity: Limits.exchangeDatagramCount)
        for helper in helpers.indices {
            leader.send(to: helper, into: &outbox)
            for bytes in datagrams(in: &outbox) {
                sendFreeAt = max(sendFreeAt, now) + .sending(bytes.count + 66, at: 125_000_000)
                carry(bytes, from: sendFreeAt) { .request($0, helper: helper) }
            }
        }
    }

    private func complete(_ matmul: Matmul) {
        while true {
            switch leader.next(panelCount: 4, at: now) {
            case .done: return
            case .wait(let until): advance(to: min(until, now + .microseconds(50)), matmul)
            case .compute:
                for panel in leader.slices.flatMap(\.panels) {
                    for row in 0..<matmul.rowCount {
                        results[panel * matmul.rowCount + row] = Self.value(
                            panel: panel, row: row, leader.request)
                    }
                }
                advance(to: now + time(of: leader.slices, leader.request, speed), matmul)
            }
        }
    }

    private func advance(to end: Instant, _ matmul: Matmul) {
        while let (moment, event) = events.next(before: end) {
            now = moment
            switch event {
            case .request(let bytes, let index):
                helpers[index].inbox.append(bytes)
                if !helpers[index].isComputing { turn(index) }
            case .chunkDone(let index):
                sendResults(index)
                turn(index)
            case .result(let bytes):
                leader.receive(bytes.span) { cell, values in
                    results[cell.panel * matmul.rowCount + cell.row] = Int(values[0])
                }
            }
        }
        now = end
    }

    // MARK: the helpers

    private func turn(_ index: Int) {
        let helper = helpers[index]
        for bytes in helper.inbox {
            helper.core.receive(bytes.span, from: PeerAddress(10, 0, 0, 1, port: 1))
        }
        (helper.inbox, helper.isComputing) = ([], helper.isUp && helper.core.hasWork)
        guard helper.isComputing else { return }
        helper.core.takeChunk(panelCount: 4)
        let time = time(of: helper.core.slices, helper.core.request, helper.speed)
        events.add(.chunkDone(helper: index), at: now + time)
    }

    private func sendResults(_ index: Int) {
        let (helper, request) = (helpers[index], helpers[index].core.request)
        var outbox = Outbox(capacity: Limits.exchangeDatagramCount)
        helper.core.send(into: &outbox) { cell, bytes, offset in
            let value = Self.value(panel: cell.panel, row: cell.row, request)
            bytes[offset] = UInt8(value + (helper.isHonest ? 0 : 1))
        }
        for bytes in datagrams(in: &outbox) where helper.isUp {
            // All helpers share the leader's gigabit link.
            receiveFreeAt = max(receiveFreeAt, now) + .sending(bytes.count + 66, at: 125_000_000)
            carry(bytes, from: receiveFreeAt, as: Event.result)
        }
    }

    private func carry(_ bytes: [UInt8], from start: Instant, as event: ([UInt8]) -> Event) {
        var bytes = bytes
        for _ in 0..<link.copyCount(of: &bytes, random: &random) {
            events.add(event(bytes), at: start + link.delay(random: &random))
        }
    }
}

func datagrams(in outbox: inout Outbox) -> [[UInt8]] {
    var all: [[UInt8]] = []
    outbox.drain { bytes, _ in all.append((0..<bytes.count).map { bytes[$0] }) }
    return all
}
