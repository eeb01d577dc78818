import Glibc
import Identity
import Networking
import Pipelines
import Platform
import Primitives
import Sessions
import Store
import TestFigures
import TestProcesses
import Testing
import Wire

/// Checks that a node stays within its owner's resource limits, as measured by the kernel.
@Suite(.serialized, .built("bored")) struct LentLimitTests {
    /// The number `offset` words after a label in one of a process's /proc files.
    private func number(_ offset: Int, behind label: String, in file: String, of process: pid_t?)
        throws -> Int
    {
        let descriptor = unsafe open("/proc/\(process ?? 0)/\(file)", O_RDONLY | O_CLOEXEC)
        defer { close(descriptor) }
        var bytes = [UInt8](repeating: 0, count: 65_536)
        // The count is the array's size. Files in /proc report a size of zero.
        let count = unsafe read(descriptor, &bytes, bytes.count)
        let words = String(decoding: bytes.prefix(max(0, count)), as: UTF8.self).split {
            $0.isWhitespace
        }
        return try #require(words.drop { $0 != label }.dropFirst(offset).first.flatMap { Int($0) })
    }

    /// Without this, a node on some CPUs times its kernels at startup, in 48 MiB of memory. That
    /// peak would hide the ones that these tests look for.
    private let fixedKernel = ["--kernel", "scalar"]

    private func peakKibibytes(of process: pid_t?) throws -> Int {
        try number(1, behind: "VmHWM:", in: "status", of: process)
    }

    @Test
    func `requests that never run and steps that come early take neither the memory nor the node`()
        throws
    {
        let mesh = try ProcessMesh(named: "early")
        try mesh.start(0, ["--cache", "16M"] + fixedKernel)
        try mesh.waitForLayers(0)
        let model = try #require(ModelStore(in: try DataDirectory(mesh.data(0))).models().first)
            .manifest
        let before = try peakKibibytes(of: mesh.processID(0))
        let greedy = try GreedyPeer(meeting: try mesh.address(0), swarm: mesh.swarm, model: model)
        let byteCount = try greedy.sendEarlySteps(of: try greedy.open(200))
        let grown = try peakKibibytes(of: mesh.processID(0)) - before
        show("\(byteCount >> 20) MiB of early steps: \(grown >> 10) MiB more memory")
        #expect(byteCount > 100 << 20 && grown < 48 << 10)
        #expect(try greedy.open(200).count < 200, "the caches are full")
        let answer = try mesh.prompt(
            "What is a mesh?", through: try mesh.address(0), ["--wait", "5"])
        #expect(answer.code == 0, "\(answer.output)")
    }

    @Test func `a node holds no more weights than its owner has lent`() throws {
        let mesh = try ProcessMesh(named: "memory")
        // Layers of 3 MiB.
        let path = try TinyModelFile(layerCount: 16, innerSize: 8_192).write(in: mesh)
        let peaks = try ["4M", "20M"].enumerated().map { index, memory in
            _ = try mesh.run([
                "model", "import", path, "--name", "wide", "--data", mesh.data(index),
            ])
            try mesh.start(index, ["--model", "wide", "--memory", memory] + fixedKernel)
            try mesh.waitForLayers(index)
            return try peakKibibytes(of: mesh.processID(index))
        }
        show("16 MiB more for weights: \((peaks[1] - peaks[0]) >> 10) MiB more memory")
        #expect((12 << 10..<18 << 10).contains(peaks[1] - peaks[0]))
    }

    @Test(.routers)
    func `a node sends no more in a day than its owner allows, whatever it is asked`() throws {
        let machines = try Machines(
            places: ["meet=open", "anna=open"], program: try BuiltProgram("bored").path)
        let node = try machines.startNode(
            on: machines["meet"], ["--daily-data", "50K", "--run", "auto"])
        let anna = machines["anna"]
        let question = [
            "health", "--swarm", "machines", "--wait", "5", "--data", machines.data(anna),
        ]
        let unanswered = try (0..<40).first { _ in
            try machines.run(on: anna, question + machines.peer("meet")).code == 2
        }
        #expect(unanswered != nil)
        let sent = try number(9, behind: "eth0:", in: "net/dev", of: node.processID)
        #expect((10_000..<50 << 10).contains(sent))
    }
}

/// A client that reserves seats and withholds the first step of each request.
private final class GreedyPeer {
    private var socket: DatagramSocket
    private var sessions: SessionCore
    private var pipelines: PipelineCore
    private var outbox = Outbox()
    private var outgoing = MessageQueue()
    private var node: NodeRecord?
    private var answers: [RequestID: Bool] = [:]
    private let model: ModelManifest

    init(meeting address: PeerAddress, swarm: String, model: ModelManifest) throws {
        let keys = NodeKeys.seeded(1, puzzleBitCount: Limits.puzzleBitCount)
        let record = NodeRecord(keys: keys, sequence: 1, addresses: [], flags: [.transient])
        socket = try DatagramSocket(binding: PeerAddress(127, 0, 0, 1, port: 0))
        self.model = model
        sessions = SessionCore(
            keys: keys, record: record, settings: SessionSettings(swarm: SwarmKey(name: swarm)),
            entropy: keys.signingSeed, at: SystemClock.now())
        pipelines = PipelineCore(
            keys: keys, record: record, puzzleBitCount: 0, firstNumber: 1, keptByteLimit: 0)
        sessions.inquire(address, at: SystemClock.now(), into: &outbox)
        try run { node != nil }
    }

    /// Opens requests and returns the ones that the node accepted.
    func open(_ count: Int) throws -> [RequestID] {
        let stage = StageAssignment(
            record: try #require(node), layers: LayerRange(0, model.layerCount))
        let ids = (0..<count).map { _ in pipelines.client.newRequest() }
        for id in ids {
            pipelines.client.open(
                id, model: model.digest, chain: [stage], hiddenSize: model.hiddenSize,
                positionLimit: 256,
                at: SystemClock.now(), into: &outgoing)
        }
        try run { ids.allSatisfy { answers[$0] != nil } }
        return ids.filter { answers[$0] == true }
    }

    /// Returns the number of activation bytes sent. They are zeros, which compress on the wire.
    func sendEarlySteps(of ids: [RequestID]) throws -> Int {
        let rows = [UInt8](repeating: 0, count: 256 * model.hiddenSize * 4)
        for id in ids {
            for _ in 0..<Limits.stepsInFlight {
                _ = pipelines.step(
                    id, position: 0, rowCount: 256, resultCount: 0, rows: rows,
                    at: SystemClock.now(), into: &outgoing)
            }
            _ = outgoing.next()
            try run { outgoing.isEmpty }
        }
        // The reply to this request arrives after all the steps.
        _ = try open(1)
        return ids.count * (Limits.stepsInFlight - 1) * rows.count
    }

    private func run(until isDone: () -> Bool) throws {
        let end = SystemClock.now() + .seconds(30)
        while !isDone() {
            let now = SystemClock.now()
            try #require(now < end)
            while let message = outgoing.next() {
                _ = sessions.send(
                    message.bytes, to: message.recipient, priority: .control, at: now, into: &outbox
                )
            }
            sessions.fire(at: now, into: &outbox)
            socket.send(&outbox)
            try socket.receive { sessions.receive($0, from: $1, at: now, into: &outbox) }
            while let event = sessions.nextEvent() {
                switch event {
                case .introduced(let record, let address):
                    sessions.connect(to: record, address: address, at: now, into: &outbox)
                case .established(let record, _): node = record
                case .message(let peer, let bytes):
                    pipelines.receive(bytes, from: peer, at: now, into: &outgoing)
                default: break
                }
            }
            while let event = pipelines.nextEvent() {
                if case .opened(let id) = event { answers[id] = true }
                if case .broken(let id, _) = event { answers[id] = false }
            }
            usleep(500)
        }
    }
}
