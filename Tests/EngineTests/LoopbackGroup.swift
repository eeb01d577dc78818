import Exchanges
import Groups
import Networking
import Platform
import Primitives
import Synchronization
import Tensors

/// A leader and its helpers in one process. Each helper has a thread, other kernels than its
/// neighbor, and a relay that loses one datagram in a hundred.
final class LoopbackGroup {
    private final class Relay: Sendable {
        let isStopped = Atomic(false)
        let port = Atomic<UInt16>(0)

        /// Forwards datagrams between the helper and whoever else sends any.
        func run(to helper: PeerAddress, lossPerMillion: Int, seed: UInt64) throws {
            var socket = try DatagramSocket(binding: LoopbackGroup.loopback)
            let events = try EventLoop(socket)
            var (random, leader) = (SeededRandom(seed: seed), helper)
            var outbox = Outbox()
            port.store(socket.address.port, ordering: .releasing)
            while !isStopped.load(ordering: .acquiring) {
                if !socket.isHolding {
                    _ = try events.wait(until: SystemClock.now() + .milliseconds(20))
                }
                try socket.receive { bytes, source in
                    if source != helper { leader = source }
                    guard !random.chance(perMillion: lossPerMillion) else { return }
                    outbox.append(bytes, to: source == helper ? leader : helper)
                }
                socket.send(&outbox)
            }
        }
    }

    private final class Reports: Sendable { let all = Mutex<[ExchangeReport]>([]) }

    static let loopback = PeerAddress(127, 0, 0, 1, port: 0)
    private static let levels = KernelLevel.allCases.filter(\.isSupported)

    /// The leader's kernels.
    private(set) var kernels = Kernels(level: .detected)
    private(set) var helpers: [GroupHelper] = []
    private var relays: [(relay: Relay, thread: PlainThread)] = []
    private let reports = Reports()

    /// - Parameter copies: The pieces as the helpers have them, if they differ from the leader's.
    init(
        pieces: [WeightBytes], copies: [WeightBytes]? = nil, helperCount: Int,
        lossPerMillion: Int = 10_000
    ) throws {
        var links: [GroupLink] = []
        for index in 0..<helperCount {
            let helper = GroupHelper(
                beside: Self.loopback,
                kernels: Kernels(level: Self.levels[index % Self.levels.count]),
                pool: try ThreadPool(threadCount: 1 + index % 2), isBackground: false)
            var link = GroupLink(
                number: UInt32(index + 1), key: Bytes32(SystemEntropy.bytes(32)),
                address: Self.loopback, shareLimit: Share.whole / (2 + index % 3))
            link.address.port = try helper.add(link) {
                Dictionary(uniqueKeysWithValues: zip(0..., copies ?? pieces))
            }
            let relay = Relay()
            let thread = try PlainThread(name: "relay") { [address = link.address] in
                try? relay.run(to: address, lossPerMillion: lossPerMillion, seed: UInt64(index))
            }
            while relay.port.load(ordering: .acquiring) == 0 { PlainThread.yield() }
            link.address.port = relay.port.load(ordering: .acquiring)
            links.append(link)
            helpers.append(helper)
            relays.append((relay, thread))
        }
        let leader = GroupLeader(beside: Self.loopback, mode: .on, kernels: kernels) {
            [reports] report in reports.all.withLock { $0.append(report) }
        }
        let roots = zip(pieces.compactMap(\.root), 0...)
        _ = try leader.lead(pieces: Dictionary(uniqueKeysWithValues: roots), links: links)
        kernels.group = leader
    }

    deinit {
        for helper in helpers { helper.finish() }
        for (relay, _) in relays { relay.isStopped.store(true, ordering: .releasing) }
        for (_, thread) in relays { thread.join() }
    }

    /// What the leader has reported about each helper, report by report.
    var measurements: [ExchangeReport.Helper] { reports.all.withLock { $0.flatMap(\.helpers) } }

    /// A piece with a made-up hash, as if it came from the store.
    static func piece(_ bytes: [UInt8], number: Int) -> WeightBytes {
        let copy = WeightBytes(copying: bytes)
        return unsafe WeightBytes(
            owner: copy, base: FloatVector(bytes: copy, byteOffset: 0, count: 0).base,
            byteCount: bytes.count,
            root: Digest(Bytes32(Array(repeating: UInt8(number), count: 32))))
    }
}
