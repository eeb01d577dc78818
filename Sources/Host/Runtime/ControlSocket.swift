import CLinux
import Glibc
import Identity
import JSON
import Mailboxes
public import MeshNode
public import Primitives
import Synchronization

/// A node's Unix socket, for programs of its owner: it takes lines, and answers some of them.
///
/// A vehicle's broker writes signals; `bored presence`, `bored counters`, `bored pause` and `bored
/// resume` ask questions (`ControlRequest`). The number of clients and the length of lines are
/// limited. A client that sends a longer line or does not read its answer is disconnected.
struct ControlSocket: ~Copyable {
    static let name = "presence.sock"

    private final class Client {
        let descriptor: Descriptor
        var pending: [UInt8] = []
        init(_ descriptor: consuming Descriptor) { self.descriptor = descriptor }
    }

    /// Nil without a directory to listen in: `wait` then only waits.
    private let listener: Descriptor?
    private let listenerNumber: CInt
    /// Whether any user can connect, because a name stands for the socket.
    private let isOpenToAll: Bool
    private let poll: Descriptor
    private let bell: Doorbell
    private var clients: [Client] = []

    private static let listenerToken: UInt32 = 0
    private static let bellToken: UInt32 = 1

    /// Listens in the directory. Ringing `bell` ends a wait.
    ///
    /// - Parameter group: may connect beside this user, where the file system has sockets.
    init(
        in directory: DataDirectory?, group: UserGroup? = nil, bell: Doorbell
    ) throws(SystemError) {
        let poll = try Descriptor(bored_poll_open(), "epoll_create")
        _ = try checked(
            bored_poll_add(poll.number, bell.descriptor, Self.bellToken), "epoll_ctl")
        let found = Self.listen(in: directory?.path)
        if found.number >= 0 {
            _ = try checked(
                bored_poll_add(poll.number, found.number, Self.listenerToken), "epoll_ctl")
        }
        if let group, let directory, found.number >= 0, !found.isName {
            try group.admit(to: directory.path + "/" + Self.name)
        }
        listenerNumber = found.number
        isOpenToAll = found.isName
        listener = found.descriptor
        self.poll = poll
        self.bell = bell
    }

    /// A socket in the folder, or a name that stands for it where the file system has no sockets.
    /// Without either the node runs all the same, and finds a pause by its file.
    private static func listen(in folder: String?) -> Listener {
        guard let folder else { return Listener() }
        // C strings for the length of the call.
        let number = unsafe bored_local_listen(folder, name)
        if number >= 0, let descriptor = try? Descriptor(number, "listen") {
            return Listener(number: number, descriptor: descriptor)
        }
        guard let name = try? LocalName(standingFor: folder + "/" + name),
            let descriptor = try? name.listen()
        else { return Listener() }
        return Listener(number: descriptor.number, descriptor: descriptor, isName: true)
    }

    private struct Listener: ~Copyable {
        var number: CInt = -1
        var descriptor: Descriptor?
        var isName = false
    }

    /// Waits for lines until `deadline`; calls `body` with each, and sends back what it returns.
    mutating func wait(until deadline: Instant, _ body: ([UInt8]) -> String?) {
        let nanoseconds = deadline.since(SystemClock.now()).nanoseconds
        var tokens = [UInt32](repeating: 0, count: 16)
        // The capacity is the array's.
        let count = unsafe bored_poll_wait(poll.number, nanoseconds, &tokens, 16)
        for token in tokens.prefix(Int(max(0, count))) {
            switch token {
            case Self.listenerToken: accept()
            case Self.bellToken: bell.clear()
            default:
                guard let index = clients.firstIndex(where: { $0.descriptor.number == token })
                else { continue }
                if !serve(clients[index], body) { clients.remove(at: index) }
            }
        }
    }

    private mutating func accept() {
        while true {
            let number = bored_local_accept(listenerNumber)
            guard number >= 0, let descriptor = try? Descriptor(number, "accept") else { return }
            guard clients.count < Limits.signalClientCount,
                !isOpenToAll || LocalName.isOwn(number),
                bored_poll_add(poll.number, number, UInt32(number)) == 0
            else { continue }
            clients.append(Client(descriptor))
        }
    }

    /// Reads and answers a client's lines; false if it is to be disconnected.
    private mutating func serve(_ client: Client, _ body: ([UInt8]) -> String?) -> Bool {
        var buffer = [UInt8](repeating: 0, count: Limits.signalLineByteCount)
        // The buffer's own size is passed.
        let count = unsafe read(client.descriptor.number, &buffer, buffer.count)
        guard count > 0 else { return count < 0 && (errno == EAGAIN || errno == EINTR) }
        client.pending += buffer.prefix(count)
        while let end = client.pending.firstIndex(of: 0x0A) {
            let line = Array(client.pending[..<end])
            client.pending.removeSubrange(...end)
            guard let answer = body(line) else { continue }
            let bytes = Array((answer + "\n").utf8)
            // The array's own size is passed.
            let written = unsafe send(
                client.descriptor.number, bytes, bytes.count, CInt(MSG_NOSIGNAL))
            guard written == bytes.count else { return false }
        }
        return client.pending.count <= Limits.signalLineByteCount
    }
}

/// What programs of the owner ask a node, one line each; every other line is a vehicle's signal.
enum ControlRequest: Hashable {
    case presence
    case counters
    /// Look at the pause file now.
    case look
    /// Until so many seconds since 1970, or until `resume`.
    case pause(until: UInt64?)
    case resume

    var line: String {
        switch self {
        case .presence: "presence"
        case .counters: "counters"
        case .look: "look"
        case .pause(let end): "pause until " + (end.map(String.init) ?? "resumed")
        case .resume: "resume"
        }
    }

    init?(_ line: String) {
        let words = line.split(separator: " ")
        if words.count == 3, words[0] == "pause", words[1] == "until" {
            if words[2] != "resumed", UInt64(words[2]) == nil { return nil }
            self = .pause(until: UInt64(words[2]))
            return
        }
        let plain: [ControlRequest] = [.presence, .counters, .look, .resume]
        guard let request = plain.first(where: { $0.line == line }) else { return nil }
        self = request
    }
}

/// A running node as its owner's programs see it: the folder of its data, and the socket in it.
///
/// The folder may be another user's, who let this one's group in: whoever can connect may ask.
public struct ControlClient: Sendable {
    public let path: String

    /// Where the node lives that is installed as a service.
    public static let service = ControlClient(path: "/var/lib/bored")

    public init(path: String) { self.path = path }

    /// Sends a line to the running node; its answer, or nil if there is none.
    func ask(_ request: ControlRequest) -> [UInt8]? {
        // C strings for the length of the call.
        let number = unsafe bored_local_connect(path, ControlSocket.name)
        let own = number >= 0 ? try? Descriptor(number, "connect") : nil
        guard let descriptor = own ?? LocalName.connect(to: path + "/" + ControlSocket.name) else {
            return nil
        }
        let bytes = Array((request.line + "\n").utf8)
        // The arrays' own sizes are passed.
        guard
            unsafe send(descriptor.number, bytes, bytes.count, CInt(MSG_NOSIGNAL))
                == bytes.count
        else { return nil }
        var answer: [UInt8] = []
        var buffer = [UInt8](repeating: 0, count: 4_096)
        while answer.last != 0x0A, answer.count < Limits.signalAnswerByteCount {
            let count = unsafe read(descriptor.number, &buffer, buffer.count)
            if count < 0, errno == EINTR { continue }
            guard count > 0 else { return nil }
            answer += buffer.prefix(count)
        }
        return answer
    }

    /// Why this user may not ask the node of this folder, and what to do; nil where that isn't so,
    /// and where there is no such folder.
    public var refusal: String? {
        // Everybody may read the models of a service, and only some may speak to its node.
        // C strings for the length of the calls.
        let isShut = unsafe access(path, X_OK) != 0 && errno == EACCES
        let isSilent = unsafe access(path + "/" + ControlSocket.name, W_OK) != 0 && errno == EACCES
        guard isShut || isSilent, let owner = Files.owner(of: path) else { return nil }
        let (user, group) = (UserAccount.current, UserGroup(id: owner.group))
        let who = "The service's node obeys only members of the group \(group.name)"
        // Whoever is logged in has the groups from before.
        return group.has(user)
            ? "\(who), and \(user.name) has become one since this login: log out and in again."
            : "\(who): sudo adduser \(user.name) \(group.name), then log out and in again."
    }

    /// Where peers reach a node of this machine that has this port of all its addresses.
    public static func addresses(port: UInt16) -> [PeerAddress] {
        reachableAddresses(of: PeerAddress(high: 0, low: 0, port: port))
    }

    /// How to reach the node; nil if none runs, or not for this user.
    public func runningNode() -> RunningNode? {
        guard askPresence() != nil,
            let bytes = try? Files.read(path + "/node.json", limit: 4_096)
        else { return nil }
        return RunningNode(json: bytes)
    }

    /// The presence report; nil if no node runs, or not for this user.
    public func askPresence() -> PresenceReport? {
        ask(.presence).flatMap { PresenceReport(json: $0) }
    }

    /// The counters; nil if no node runs, or not for this user.
    public func askCounters() -> [ModuleCounters]? {
        ask(.counters).flatMap { CounterText.modules(json: $0) }
    }

    /// Has the node write its pause itself, as `DataDirectory.pause` does; false if none runs.
    public func pause(until end: UInt64?) throws(DataError) -> Bool {
        try isDone(.pause(until: end))
    }

    public func resume() throws(DataError) -> Bool { try isDone(.resume) }

    private func isDone(_ request: ControlRequest) throws(DataError) -> Bool {
        guard let answer = ask(request) else { return false }
        let value = try? JSONValue(parsing: answer)
        if let error = value?["error"]?.string { throw DataError(error) }
        return true
    }
}

extension DataDirectory {
    private var node: ControlClient { ControlClient(path: path) }

    /// The presence report of the running node; nil if none runs.
    public func askPresence() -> PresenceReport? { node.askPresence() }

    /// The counters of the running node; nil if none runs.
    public func askCounters() -> [ModuleCounters]? { node.askCounters() }

    /// Makes the running node look at the pause file now; false if none runs.
    public func nudge() -> Bool { node.ask(.look) != nil }
}

/// A group of users of this machine.
public struct UserGroup: Hashable, Sendable {
    let id: gid_t

    /// Nil if there is no group of this name.
    public init?(named name: String) {
        var entry = unsafe Glibc.group()
        var found: UnsafeMutablePointer<Glibc.group>?
        var buffer = [CChar](repeating: 0, count: 65_536)
        // The strings of the entry lie in the buffer, whose size is passed.
        let id = unsafe buffer.withUnsafeMutableBufferPointer { buffer -> gid_t? in
            guard let start = buffer.baseAddress,
                unsafe getgrnam_r(name, &entry, start, buffer.count, &found) == 0,
                unsafe found != nil
            else { return nil }
            return unsafe entry.gr_gid
        }
        guard let id else { return nil }
        self.id = id
    }

    init(id: gid_t) { self.id = id }

    /// Its name in the group database, or else its number.
    var name: String {
        var entry = unsafe Glibc.group()
        var found: UnsafeMutablePointer<Glibc.group>?
        var buffer = [CChar](repeating: 0, count: 65_536)
        // The strings of the entry lie in the buffer, whose size is passed.
        return unsafe buffer.withUnsafeMutableBufferPointer { buffer in
            guard let start = buffer.baseAddress,
                unsafe getgrgid_r(id, &entry, start, buffer.count, &found) == 0,
                unsafe found != nil
            else { return String(id) }
            return unsafe String(cString: entry.gr_name)
        }
    }

    /// Whether the databases make a user a member, whatever groups this process has.
    func has(_ user: UserAccount) -> Bool {
        var groups = [gid_t](repeating: 0, count: 1_024)
        var count = CInt(groups.count)
        // The array's own size is passed.
        guard unsafe getgrouplist(user.name, user.group, &groups, &count) >= 0 else { return false }
        return groups.prefix(Int(count)).contains(id)
    }

    /// Lets the members use a socket of this user, who must be one of them.
    func admit(to path: String) throws(SystemError) {
        // C strings for the length of the calls. The highest number keeps the owner.
        guard unsafe chown(path, .max, id) == 0, unsafe chmod(path, 0o660) == 0 else {
            throw .last("chown \(path)")
        }
    }
}

// MARK: counters

/// A copy of the loop's counters for the thread that serves the owner's socket.
public final class CounterBoard: Sendable {
    private struct Latest {
        var node: NodeMetrics?
        var reach: Reach?
        var isCutOff = false
        var socket = DatagramSocket.Counters()
        var engine = EngineCounters()
        var next = Instant.origin
    }

    private let latest = Mutex(Latest())

    public init() {}

    /// Copies the counters, at most once in `RuntimeSettings.metricsInterval`.
    func update(
        _ node: borrowing Node, _ socket: DatagramSocket.Counters, _ engine: StageEngine,
        at now: Instant
    ) {
        latest.withLock { latest in
            guard latest.next <= now else { return }
            latest = Latest(
                node: node.metrics, reach: node.record.reach, isCutOff: node.isCutOffFromInternet,
                socket: socket, engine: engine.counters,
                next: now + RuntimeSettings.metricsInterval)
        }
    }

    /// How others reach the node.
    var reach: Reach? { latest.withLock { $0.reach } }

    /// Whether no peer on the internet responds to the node.
    var isCutOff: Bool { latest.withLock { $0.isCutOff } }

    /// Positions that went through the layers loaded here.
    var positions: UInt64 { latest.withLock { $0.engine.rowsRun } }

    /// The socket's, those of each module, and the engine's; empty before the loop's first turn.
    var modules: [ModuleCounters] {
        let latest = latest.withLock { $0 }
        guard let node = latest.node else { return [] }
        return [ModuleCounters("socket", latest.socket)] + node.modules
            + [ModuleCounters("engine", latest.engine)]
    }
}

/// Counters as one line of JSON: `{"sessions":{"packetsReceived":12,...},...}`.
public enum CounterText {
    public static func json(_ modules: [ModuleCounters]) -> String {
        let members = modules.map { module in
            let counts = module.counts.map { "\(JSONText.quoted($0.name)):\($0.value)" }
            return "\(JSONText.quoted(module.name)):{\(counts.joined(separator: ","))}"
        }
        return "{\(members.joined(separator: ","))}"
    }

    /// Nil if it is no such line.
    static func modules(json bytes: [UInt8]) -> [ModuleCounters]? {
        guard let value = try? JSONValue(parsing: bytes),
            let members = value.object
        else { return nil }
        return zip(members.keys, members.values).map { name, module in
            let counts = module.object.map { Array(zip($0.keys, $0.values)) } ?? []
            return ModuleCounters(
                name: name,
                counts: counts.compactMap { name, value in
                    value.integer.map {
                        ModuleCounters.Count(name: name, value: UInt64(max(0, $0)))
                    }
                })
        }
    }
}
