import Gateway
import HTTP
import JSON
import Networking
import Platform
import Primitives
import Store
import Synchronization

/// Opens the API server to other devices on the network, under a key of their own, and remembers
/// that across restarts. Programs on this computer are not affected.
final class PhoneAccess: Sendable {
    private let path: String
    private let current = Mutex<String?>(nil)

    init(in directory: DataDirectory) { path = directory.file("phone-key") }

    /// The value for `AccessRules.phoneKey`.
    var key: String? { current.withLock { $0 } }

    /// Opens the server again if an earlier run on the same port was open.
    func restore(on http: inout HTTPServer) throws {
        let saved = Files.text(path)?.split(separator: " ") ?? []
        guard saved.count == 2, UInt16(saved[0]) == http.ipv4?.port else { return }
        try open(&http, key: String(saved[1]))
    }

    /// Opens the server, and returns the key and the addresses for other devices.
    func share(on http: inout HTTPServer) throws -> JSONLine {
        guard let own = http.ipv4 else {
            throw DataError("The server has no IPv4 address. Start it without --listen.")
        }
        let addresses =
            own.isLoopback || own.isWildcard ? localNetworkAddresses(port: own.port) : [own]
        guard !addresses.isEmpty else {
            throw DataError("This computer has no IPv4 network. Connect it to the phone's network.")
        }
        if key?.isEmpty != false {
            let key = String(Bytes32(SystemEntropy.bytes(32)).hexadecimal.prefix(32))
            try Files.write(Array("\(own.port) \(key)\n".utf8), to: path, mode: 0o600)
            do { try open(&http, key: key) } catch {
                try Files.remove(path)
                throw error
            }
        }
        var line = JSONLine()
        line.add("key", key ?? "")
        line.add("addresses", addresses.map(\.description))
        return line
    }

    func unshare(on http: inout HTTPServer) throws {
        try Files.remove(path)
        guard key?.isEmpty == false, let own = http.ipv4 else { return }
        current.withLock { $0 = own.isLoopback ? "" : nil }
        if own.isLoopback { try http.moveListener(from: own.onAllAddresses, to: own) }
    }

    private func open(_ http: inout HTTPServer, key: String) throws {
        if let own = http.ipv4, own.isLoopback {
            try http.moveListener(from: own, to: own.onAllAddresses)
        }
        current.withLock { $0 = key }
    }
}

extension HTTPServer {
    /// The IPv4 address with which the server started, preferably one that other devices reach.
    fileprivate var ipv4: PeerAddress? {
        addresses.first { $0.isIPv4 && !$0.isLoopback } ?? addresses.first(where: \.isIPv4)
    }
}

extension PeerAddress {
    fileprivate var onAllAddresses: PeerAddress { PeerAddress(0, 0, 0, 0, port: port) }
}
