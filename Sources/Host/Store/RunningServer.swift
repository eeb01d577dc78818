import Glibc
import JSON
import Platform
public import Primitives

/// Where a data directory's API server listens: the contents of `server.json`, which anyone can
/// read.
public struct RunningServer: Hashable, Sendable {
    public let addresses: [PeerAddress]
    /// Whether it was told to serve other computers without a key.
    public let isKeyless: Bool
    private var processID = Int(getpid())

    public var servesNetwork: Bool { !addresses.allSatisfy(\.isLoopback) }

    /// Describes this process.
    public init(addresses: [PeerAddress], isKeyless: Bool) {
        (self.addresses, self.isKeyless) = (addresses, isKeyless)
    }

    /// Nil if no server has announced itself in the directory, or if its process is gone or in
    /// another container.
    public init?(in directory: String) {
        guard let bytes = try? Files.read(directory + "/server.json", limit: 4_096),
            let value = try? JSONValue(parsing: bytes), let id = value["pid"]?.integer, id > 0,
            value["network"]?.string == RunningNode.ownNetwork,
            kill(pid_t(clamping: id), 0) == 0 || errno == EPERM
        else { return nil }
        let texts = value["addresses"]?.array?.compactMap(\.string) ?? []
        self.init(
            addresses: texts.compactMap { PeerAddress($0) },
            isKeyless: value["keyless"] == .bool(true))
        processID = id
    }

    /// If the disk is full, the server runs without the file.
    public func announce(in directory: String) {
        var line = JSONLine()
        line.add("addresses", addresses.map(\.description))
        line.add("keyless", isKeyless)
        line.add("pid", processID)
        line.add("network", RunningNode.ownNetwork)
        try? Files.write(Array(line.text.utf8), to: directory + "/server.json", isShared: true)
    }

    public func withdraw(from directory: String) {
        if RunningServer(in: directory) == self { try? Files.remove(directory + "/server.json") }
    }
}
