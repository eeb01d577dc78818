import Platform
import Primitives

/// A compiled module for the sandbox to run, with its inputs and limits.
public struct SandboxRequest: Sendable {
    /// The output of `SandboxRuntime.compile`.
    public var code: [UInt8]
    /// The number of the profile in docs/specs.
    public var profile: Int
    public var input: [UInt8] = []
    /// The guest's arguments, starting with the program's name.
    public var arguments: [String] = []
    public var variables: [String] = []
    public var sharedFiles: [UInt8] = []
    public var ownFiles: [UInt8] = []
    public var keepsOwnFiles = false
    /// The first state of the generator behind the guest's random bytes.
    public var seed = [UInt8](repeating: 0, count: 32)
    /// The guest's real time at its start, in nanoseconds since 1970.
    public var startTime: UInt64 = 0
    public var fuel: UInt64 = 0
    public var memoryByteCount = 0
    public var outputByteCount = 0
    fileprivate var isCompilation = false

    public init(code: [UInt8], profile: Int) { (self.code, self.profile) = (code, profile) }
}

/// What a guest did in the sandbox. The status is that of the request's profile.
public struct SandboxReply: Sendable {
    public let status: UInt32
    public let fuel: UInt64
    public let log: [UInt8]
    public let output: [UInt8]
}

/// Why the sandbox has no reply for a request.
public enum SandboxFailure: Error, Sendable {
    case stopped
    /// This computer could not run the task. The text says why.
    case gaveUp(String)

    /// Whether the code was compiled by another version of the sandbox.
    public var isOfStaleCode: Bool {
        if case .gaveUp("Wasmtime cannot load the compiled module") = self { true } else { false }
    }
}

/// What the owner of a sandboxed task wants it to do at the moment.
public enum SandboxOrder: Sendable {
    case run, pause, stop
}

extension SandboxRuntime {
    /// Compiles a module in a new sandbox process. With status 0, the output is its machine code.
    public func compile(_ module: [UInt8], profile: Int, order: @escaping () -> SandboxOrder)
        throws(SandboxFailure) -> SandboxReply
    {
        var request = SandboxRequest(code: module, profile: profile)
        request.isCompilation = true
        return try serve(request, cpuTime: compileTime * (1 + module.count >> 22), order: order)
    }

    /// Runs a module in a new sandbox process and waits for its reply. It asks for an order every
    /// 10 ms.
    public func run(_ request: SandboxRequest, order: @escaping () -> SandboxOrder)
        throws(SandboxFailure) -> SandboxReply
    {
        try serve(request, cpuTime: cpuTime(forFuel: request.fuel), order: order)
    }

    private func serve(
        _ request: SandboxRequest, cpuTime: Interval, order: @escaping () -> SandboxOrder
    ) throws(SandboxFailure) -> SandboxReply {
        func ask(_ connection: SandboxConnection) throws(SandboxFailure) -> SandboxReply {
            var exchange = SandboxExchange(
                connection: connection, order: order, timeLeft: .hours(1) + cpuTime * 10)
            try exchange.send(request, cpuTime: cpuTime)
            let reply = try exchange.receiveReply(to: request)
            IdleSandboxes.shared.add(connection)
            return reply
        }
        if let idle = IdleSandboxes.shared.take(at: socketPath) {
            do { return try ask(idle) } catch {
                guard case .gaveUp(SandboxExchange.exitReason) = error else { throw error }
            }
        }
        let connection: SandboxConnection
        do {
            connection = try SandboxConnection(to: self)
        } catch {
            throw .gaveUp("the sandbox cannot be started: \(error.reason)")
        }
        return try ask(connection)
    }
}

/// One request to a `bored-sandbox` process and its reply, laid out as in that program's sandbox.h.
private struct SandboxExchange: ~Copyable {
    static let exitReason = "the sandbox exited without a result"
    private static let version = Array("bored-j2".utf8)
    private static let gaveUpStatus: UInt64 = 0xFF00
    private static let logByteCount = 8 * 1_024
    private static let (outputByteCount, codeByteCount) = (64 << 20, 512 << 20)

    let connection: SandboxConnection
    let order: () -> SandboxOrder
    /// How much longer the task may take by the clock, not counting pauses.
    var timeLeft: Interval
    var lastCheck = SystemClock.now()
    var isPaused = false

    mutating func send(_ request: SandboxRequest, cpuTime: Interval) throws(SandboxFailure) {
        let strings = [request.arguments, request.variables].map { texts in
            Array(texts.map { $0 + "\0" }.joined().utf8)
        }
        let parts =
            [request.code, request.input] + strings + [request.sharedFiles, request.ownFiles]
        let numbers = [
            UInt64(request.profile), request.isCompilation ? 1 : 0, cpuTime.milliseconds,
            request.fuel, UInt64(request.memoryByteCount), UInt64(request.outputByteCount),
            request.keepsOwnFiles ? 1 : 0, request.startTime,
        ]
        var header = ByteWriter()
        header.write(Self.version)
        for number in numbers + parts.map({ UInt64($0.count) }) { header.write(number) }
        header.write(request.seed)
        for part in [header.bytes] + parts {
            var rest = part[...]
            while !rest.isEmpty {
                guard order() != .stop else { throw .stopped }
                try countTime()
                // A sandbox that refuses a request exits early, and its reply says why.
                guard let count = connection.send(rest) else { return }
                rest = rest.dropFirst(count)
            }
        }
    }

    /// Reads the sandbox's reply, which is not trusted: a guest may have taken over its process.
    mutating func receiveReply(to request: SandboxRequest) throws(SandboxFailure) -> SandboxReply {
        guard try receive(Self.version.count) == Self.version else {
            throw .gaveUp("bored and its job sandbox are of different versions")
        }
        var header = ByteReader(try receive(32))
        guard let status = try? header.readUInt64(), let fuel = try? header.readUInt64(),
            let logCount = try? header.readUInt64(), let outputCount = try? header.readUInt64(),
            status <= UInt32.max, fuel <= request.fuel, logCount <= Self.logByteCount,
            outputCount <= (request.isCompilation ? Self.codeByteCount : Self.outputByteCount)
        else { throw .gaveUp("the sandbox sent a malformed reply") }
        let log = try receive(Int(logCount))
        guard status != Self.gaveUpStatus else {
            let text = log.prefix(200).filter { (32..<127).contains($0) }
            throw .gaveUp(String(decoding: text, as: UTF8.self))
        }
        let output = try receive(Int(outputCount))
        return SandboxReply(status: UInt32(status), fuel: fuel, log: log, output: output)
    }

    private mutating func receive(_ byteCount: Int) throws(SandboxFailure) -> [UInt8] {
        var bytes = [UInt8](repeating: 0, count: byteCount)
        var filledCount = 0
        while filledCount < byteCount {
            try passOrderOn()
            try countTime()
            guard let count = connection.receive(into: &bytes, from: filledCount) else {
                throw .gaveUp(Self.exitReason)
            }
            filledCount += count
        }
        return bytes
    }

    private mutating func passOrderOn() throws(SandboxFailure) {
        let current = order()
        guard current != .stop else { throw .stopped }
        guard (current == .pause) != isPaused else { return }
        if connection.send([UInt8(ascii: isPaused ? "r" : "p")]) != 0 { isPaused.toggle() }
    }

    private mutating func countTime() throws(SandboxFailure) {
        let now = SystemClock.now()
        // A longer gap means that the computer was asleep, or that this process was stopped.
        let passed = isPaused ? .zero : min(now.since(lastCheck), .seconds(1))
        guard passed < timeLeft else { throw .gaveUp("the program did not finish in time") }
        (timeLeft, lastCheck) = (timeLeft - passed, now)
    }
}
