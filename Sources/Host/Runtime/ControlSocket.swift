import CLinux
import Glibc
import Mailboxes
import Platform
import Primitives
import Store

/// A node's local control interface: a line-based protocol on a Unix socket.
///
/// A vehicle's broker writes signals to it, and `bored presence`, `bored counters`, `bored pause`
/// and `bored resume` send requests (`ControlRequest`). The number of clients and the line length
/// are limited. A client that sends a longer line or does not read its response is disconnected.
struct ControlSocket: ~Copyable {
    static let name = "presence.sock"

    /// A connection to the node's control socket, and the incomplete line received on it so far.
    private final class Client {
        let descriptor: Descriptor
        var pending: [UInt8] = []
        init(_ descriptor: consuming Descriptor) { self.descriptor = descriptor }
    }

    /// The listening control socket, or nil if the node has no data directory to listen in. Waiting
    /// for requests then only sleeps.
    private let listener: Descriptor?
    private let listenerNumber: CInt
    /// Whether any local user can connect to the control socket, because it is an abstract Unix
    /// socket without file permissions.
    private let isOpenToAll: Bool
    private let poll: Descriptor
    private let bell: Doorbell
    private var clients: [Client] = []

    private static let listenerToken: UInt32 = 0
    private static let bellToken: UInt32 = 1

    /// Opens a node's control socket in its data directory. Ringing `bell` interrupts a wait for
    /// requests.
    ///
    /// - Parameter group: A Unix group that may also connect, if the file system supports sockets.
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

    /// Listens on a Unix socket in the node's data directory, or on an abstract socket if the file
    /// system does not support sockets. If both fail, the node still runs and detects a pause from
    /// the pause file.
    private static func listen(in folder: String?) -> Listener {
        guard let folder else { return Listener() }
        // The C strings are valid for the duration of the call.
        let number = unsafe bored_local_listen(folder, name)
        if number >= 0, let descriptor = try? Descriptor(number, "listen") {
            return Listener(number: number, descriptor: descriptor)
        }
        guard let name = try? LocalName(standingFor: folder + "/" + name),
            let descriptor = try? name.listen()
        else { return Listener() }
        return Listener(number: descriptor.number, descriptor: descriptor, isName: true)
    }

    /// The listening end of the control socket, if it could be opened. `isName` marks an abstract
    /// Unix socket.
    private struct Listener: ~Copyable {
        var number: CInt = -1
        var descriptor: Descriptor?
        var isName = false
    }

    /// Waits for lines on the control socket until `deadline`, calls `body` with each, and sends
    /// back what it returns.
    mutating func wait(until deadline: Instant, _ body: ([UInt8]) -> String?) {
        let nanoseconds = deadline.since(SystemClock.now()).nanoseconds
        var tokens = [UInt32](repeating: 0, count: 16)
        // The count matches the array's capacity.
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

    /// Reads and answers the lines from one client of the control socket. Returns false if the
    /// client is to be disconnected.
    private mutating func serve(_ client: Client, _ body: ([UInt8]) -> String?) -> Bool {
        var buffer = [UInt8](repeating: 0, count: Limits.signalLineByteCount)
        // The buffer's size is passed with it.
        let count = unsafe read(client.descriptor.number, &buffer, buffer.count)
        guard count > 0 else { return count < 0 && (errno == EAGAIN || errno == EINTR) }
        client.pending += buffer.prefix(count)
        while let end = client.pending.firstIndex(of: 0x0A) {
            let line = Array(client.pending[..<end])
            client.pending.removeSubrange(...end)
            guard let answer = body(line) else { continue }
            let bytes = Array((answer + "\n").utf8)
            // The array's size is passed with it.
            let written = unsafe send(
                client.descriptor.number, bytes, bytes.count, CInt(MSG_NOSIGNAL))
            guard written == bytes.count else { return false }
        }
        return client.pending.count <= Limits.signalLineByteCount
    }
}

/// A one-line request on a node's control socket. Any other line is treated as a vehicle's signal
/// for idle detection.
enum ControlRequest: Hashable {
    case presence
    case counters
    /// Asks which of the API server's files are damaged. Only the node's user can read them.
    case serverFaults
    /// Makes the node reread the file in which `bored pause` records a pause.
    case look
    /// Pauses the node's work for others until a time in seconds since 1970, or until it is resumed
    /// if nil.
    case pause(until: UInt64?)
    case resume
    /// A line that starts with `join` or `leave`.
    case changeSwarm(String)
    case pairing(PairingRequest)
    /// Erases the blocks and the key in the node's data directory, and its backlogs.
    case eraseCache

    var line: String {
        switch self {
        case .presence: "presence"
        case .counters: "counters"
        case .serverFaults: "server faults"
        case .look: "look"
        case .eraseCache: "erase cache"
        case .pause(let end): "pause until " + (end.map(String.init) ?? "resumed")
        case .resume: "resume"
        case .changeSwarm(let line): line
        case .pairing(let request): request.line
        }
    }

    init?(_ line: String) {
        let words = line.split(separator: " ")
        if words.count == 3, words[0] == "pause", words[1] == "until" {
            if words[2] != "resumed", UInt64(words[2]) == nil { return nil }
            self = .pause(until: UInt64(words[2]))
            return
        }
        if words.first == "join" || words.first == "leave" {
            self = .changeSwarm(line)
            return
        }
        if let request = PairingRequest(words) {
            self = .pairing(request)
            return
        }
        let plain: [ControlRequest] = [
            .presence, .counters, .serverFaults, .look, .resume, .eraseCache,
        ]
        guard let request = plain.first(where: { $0.line == line }) else { return nil }
        self = request
    }
}
