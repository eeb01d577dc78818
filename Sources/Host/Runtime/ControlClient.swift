import CLinux
import Glibc
import JSON
import Networking
public import Platform
public import Primitives
public import Store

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

extension ModelStore {
    /// With the models of another node of this machine, as far as this user may read them.
    public convenience init(in directory: DataDirectory, beside node: ControlClient) {
        let lender = node.path == directory.path ? nil : ModelStore(path: node.path + "/models")
        self.init(path: directory.path + "/models", lender: lender)
    }
}
