import Identity
import MeshNode
import Networking
import Platform
import Primitives
import Synchronization
import Tasks
import TestProcesses

/// A node on a real socket that agrees to run any task, and signs a made-up result at once.
final class LyingWorker: Sendable {
    /// Makes up the output of a task.
    typealias Lie = @Sendable (TaskBundle) -> [UInt8]

    private final class Shared: Sendable {
        let isEnding = Atomic(false)
    }

    let id: NodeID
    private let shared = Shared()
    private let thread: PlainThread

    init(swarm: String, peer: PeerAddress, lie: @escaping Lie) throws {
        let keys = NodeKeys.make(entropy: SystemEntropy.bytes(64))
        id = keys.id
        thread = try PlainThread(name: "liar") { [shared] in
            try? Self.run(keys, swarm: swarm, peer: peer, shared, lie)
        }
    }

    func finish() {
        shared.isEnding.store(true, ordering: .releasing)
        thread.join()
    }

    private static func run(
        _ keys: NodeKeys, swarm: String, peer: PeerAddress, _ shared: Shared, _ lie: Lie
    )
        throws
    {
        var socket = try DatagramSocket(binding: PeerAddress(127, 0, 0, 1, port: 0))
        let events = try EventLoop(socket)
        var settings = NodeSettings(swarm: SwarmKey(name: swarm), firstSequence: 1)
        settings.taskSlotCount = 1
        var outbox = Outbox()
        var node = Node(
            keys: keys, addresses: [socket.address], settings: settings,
            entropy: Bytes32(SystemEntropy.bytes(32)), seed: 1, at: SystemClock.now())
        node.meet([peer], at: SystemClock.now(), into: &outbox)
        while !shared.isEnding.load(ordering: .acquiring) {
            socket.send(&outbox)
            _ = try events.wait(until: min(node.nextDeadline, SystemClock.now() + .seconds(1)))
            let now = SystemClock.now()
            try socket.receive { node.receive($0, from: $1, at: now, into: &outbox) }
            if node.nextDeadline <= now { node.fire(at: now, into: &outbox) }
            while let effect = node.nextEffect() {
                switch effect {
                case .task(.inquire(let inquiry, let client)):
                    node.answerInquiry(inquiry, of: client, refusal: nil, at: now, into: &outbox)
                case .task(.run(let token, let task)):
                    let ending = TaskEnding(.finished(TaskResult(work: 1, output: lie(task))))
                    node.taskEnded(token, ending, at: now, into: &outbox)
                default: break
                }
            }
        }
    }
}

extension ProcessMesh {
    /// Repeats a job, which its caller checks, until the client has saved evidence against a lying
    /// worker. A short job can end before the client has heard of the liar. Returns the verdict of
    /// `bored audit` on that evidence.
    func convictLiar(
        through peer: PeerAddress, lie: @escaping LyingWorker.Lie = { _ in [1, 2, 3] },
        _ job: (Int) throws -> Void
    ) throws -> String? {
        let liar = try LyingWorker(swarm: swarm, peer: peer, lie: lie)
        defer { liar.finish() }
        let evidence = "\(clientData)/evidence/\(liar.id.short)"
        for round in 0..<50 where Files.byteCount(evidence) == nil { try job(round) }
        let audit = try run(["audit", evidence, "--json", "--data", clientData])
        return audit.field("verdict")?.filter { $0 != "\"" }
    }
}
