import CLinux
import Glibc
import JSON
import Networking
public import Platform
public import Primitives
public import Store

/// A client for the control socket in a running node's data directory.
///
/// The directory may belong to another user who granted access to this user's group. Anyone who can
/// connect may send requests.
public struct ControlClient: Sendable {
    public let path: String

    /// The control socket client for the node that is installed as a system service.
    public static let service = ControlClient(path: Installation.path)

    public init(path: String) { self.path = path }

    /// Sends requests over the running node's control socket. Returns at least the first response,
    /// or nil if there is none.
    func ask(_ requests: ControlRequest...) -> [UInt8]? {
        // The C strings are valid for the duration of the call.
        let number = unsafe bored_local_connect(path, ControlSocket.name)
        let own = number >= 0 ? try? Descriptor(number, "connect") : nil
        guard let descriptor = own ?? LocalName.connect(to: path + "/" + ControlSocket.name) else {
            return nil
        }
        let bytes = Array(requests.map { $0.line + "\n" }.joined().utf8)
        // Each array's size is passed with it.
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

    /// Explains why this user may not control the node, and how to get access. Nil if the user has
    /// access or the directory does not exist.
    public var refusal: String? {
        // Anyone may read the service's models, but only some users may control its node. The C
        // strings are valid for the duration of the calls.
        let isShut = unsafe access(path, X_OK) != 0 && errno == EACCES
        let isSilent = unsafe access(path + "/" + ControlSocket.name, W_OK) != 0 && errno == EACCES
        guard isShut || isSilent, let owner = Files.owner(of: path) else { return nil }
        let (user, group) = (UserAccount.current, UserGroup(id: owner.group))
        let who = "Only members of the group \(group.name) can control the service's node"
        // A login session keeps the groups that it started with.
        return group.has(user)
            ? "\(who). \(user.name) was added after this login, so log out and back in."
            : "\(who). Run sudo adduser \(user.name) \(group.name), then log out and back in."
    }

    /// The addresses at which peers can reach a local node that listens on this port on all
    /// interfaces.
    public static func addresses(port: UInt16) -> [PeerAddress] {
        reachableAddresses(of: PeerAddress(high: 0, low: 0, port: port))
    }

    /// Asks the local node for its address and swarm. Nil if it is not running or this user has no
    /// access.
    public func runningNode() -> RunningNode? {
        guard askPresence() != nil,
            let bytes = try? Files.read(path + "/node.json", limit: 4_096)
        else { return nil }
        return RunningNode(json: bytes)
    }

    /// Asks the local node whether its computer is idle, and why. Nil if it is not running or this
    /// user has no access.
    public func askPresence() -> PresenceReport? {
        ask(.presence).flatMap { PresenceReport(json: $0) }
    }

    /// Asks the local node for its counters. Nil if it is not running or this user has no access.
    public func askCounters() -> [ModuleCounters]? {
        ask(.counters).flatMap { CounterText.modules(json: $0) }
    }

    /// The node's verdict on the API server's files, as a line of JSON. An older node answers `{}`.
    public func askServerFaults() -> [UInt8]? {
        ask(.serverFaults, .look).map { Array($0.prefix { $0 != 0x0A }) }
    }

    /// Asks the running node to stop working for others, by writing the pause file in its own data
    /// directory. Returns false if it is not running.
    public func pause(until end: UInt64?) throws(DataError) -> Bool {
        try isDone(.pause(until: end))
    }

    public func resume() throws(DataError) -> Bool { try isDone(.resume) }

    /// Has the running node join or leave a swarm. Returns false if it is not running.
    public func changeSwarm(_ line: String) throws(DataError) -> Bool {
        try isDone(.changeSwarm(line))
    }

    /// Has a running node forget its backlogs, once its disk cache is erased.
    package func dropBacklogs() { _ = ask(.eraseCache, .look) }

    /// Has the running node erase its disk cache and key. Returns false unless it confirms that,
    /// which an older node never does.
    public func eraseCache() throws(DataError) -> Bool {
        // A large cache takes longer to erase than one request waits.
        let answers = (0..<30).lazy.map { _ in ask(.eraseCache, .look) }
        for case let answer? in answers {
            let value = try? JSONValue(parsing: Array(answer.prefix { $0 != 0x0A }))
            if let error = value?["error"]?.string { throw DataError(error) }
            return value?["erased"] != nil
        }
        return false
    }

    private func isDone(_ request: ControlRequest) throws(DataError) -> Bool {
        guard let answer = ask(request) else { return false }
        let value = try? JSONValue(parsing: answer)
        if let error = value?["error"]?.string { throw DataError(error) }
        return true
    }
}

extension DataDirectory {
    private var node: ControlClient { ControlClient(path: path) }

    /// Asks the node that runs in this data directory whether its computer is idle, and why. Nil if
    /// none runs.
    public func askPresence() -> PresenceReport? { node.askPresence() }

    /// Asks the node that runs in this data directory for its counters. Nil if none runs.
    public func askCounters() -> [ModuleCounters]? { node.askCounters() }

    /// Makes the running node reread the file in which `bored pause` records a pause. Returns false
    /// if none is running.
    public func nudge() -> Bool { node.ask(.look) != nil }
}
