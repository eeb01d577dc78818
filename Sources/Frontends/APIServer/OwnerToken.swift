import Glibc
public import Platform
public import Primitives

/// The secret that lets a client of the API server manage models. Each run of the server has a new
/// one, in a file of its data directory for each address that it listens on.
public struct OwnerToken: Sendable {
    /// The owner token itself: 256 random bits in hexadecimal.
    public let text: String

    /// - Parameter earlier: The token of the server that this one continues, if any.
    public init(continuing earlier: String? = nil) {
        text =
            (earlier.flatMap { Bytes32(hexadecimal: $0) } ?? Bytes32(SystemEntropy.bytes(32)))
            .hexadecimal
    }

    /// Saves the owner token for a server's listening addresses, readable only by this user and,
    /// if `isForGroup`, by this process's group.
    public func publish(
        in directory: String, for addresses: [PeerAddress], isForGroup: Bool
    ) throws(SystemError) {
        for address in addresses {
            try Files.write(
                Array((text + "\n").utf8), to: Self.path(in: directory, for: address),
                mode: isForGroup ? 0o640 : 0o600, isDurable: false)
        }
    }

    /// Saves the owner token again if one of its files is missing or has other contents, and
    /// returns whether it has.
    func repair(in directory: String, for addresses: [PeerAddress], isForGroup: Bool) -> Bool {
        let faulty = addresses.filter { Files.text(Self.path(in: directory, for: $0)) != text }
        return !faulty.isEmpty
            && (try? publish(in: directory, for: faulty, isForGroup: isForGroup)) != nil
    }

    /// Removes the files with the owner token, except any that a newer server has replaced.
    public func withdraw(in directory: String, for addresses: [PeerAddress]) {
        for address in addresses {
            let path = Self.path(in: directory, for: address)
            if Files.text(path) == text { try? Files.remove(path) }
        }
    }

    /// The owner token of the local server at `address`, if it is in one of the data directories
    /// and this user can read it. A killed server leaves its file behind, so the newest counts.
    public static func find(for address: PeerAddress, in directories: [String]) -> String? {
        let wildcards = [
            PeerAddress(0, 0, 0, 0, port: address.port),
            PeerAddress(high: 0, low: 0, port: address.port),
        ]
        let bound = [address] + (address.isLoopback ? wildcards : [])
        let paths = directories.flatMap { directory in bound.map { path(in: directory, for: $0) } }
        let newest = paths.compactMap { path in Files.stamp(path).map { (path: path, at: $0) } }
            .max { ($0.at.seconds, $0.at.nanoseconds) < ($1.at.seconds, $1.at.nanoseconds) }
        return newest.flatMap { Files.text($0.path) }.flatMap { Bytes32(hexadecimal: $0) }?
            .hexadecimal
    }

    private static func path(in directory: String, for address: PeerAddress) -> String {
        "\(directory)/owner-token-\(address.host.replacing(":", with: "_"))-\(address.port)"
    }
}
