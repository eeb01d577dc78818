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
    let file: PhoneKeyFile
    private let current = Mutex(AccessRules.Sharing.off)

    init(in directory: DataDirectory) { file = PhoneKeyFile(in: directory.path) }

    var sharing: AccessRules.Sharing { current.withLock { $0 } }

    /// Opens the server again if an earlier run on the same port was open.
    func restore(on http: inout HTTPServer) throws {
        switch file.read() {
        case .unshared: break
        case .shared(let key, let port):
            guard port == http.ipv4?.port else { return }
            if !file.isSealed { try? file.write(key, port: port) }
            try open(&http, key: key)
        case .faulty:
            current.withLock { $0 = .closed }
            throw DataError(ServerFault.phoneKey.text)
        }
    }

    /// Opens the server, and returns the key, the addresses for other devices, and a link to the
    /// first with its QR code.
    func share(on http: inout HTTPServer, encode: (String) -> [String]?) throws -> JSONLine {
        guard let own = http.ipv4 else {
            throw DataError("The server has no IPv4 address. Start it without --listen.")
        }
        let addresses =
            own.isLoopback || own.isWildcard ? localNetworkAddresses(port: own.port) : [own]
        guard !addresses.isEmpty else {
            throw DataError("This computer has no IPv4 network. Connect it to the phone's network.")
        }
        let key = sharing.key ?? PhoneKey(randomBytes: SystemEntropy.bytes(16))
        try file.write(key, port: own.port)
        if sharing.key == nil {
            do { try open(&http, key: key) } catch {
                try file.withdraw()
                throw error
            }
        }
        var line = JSONLine()
        line.add("key", key.text)
        line.add("addresses", addresses.map(\.description))
        let url = "http://\(addresses[0])/#key=\(key.text)"
        line.add("url", url)
        if let rows = encode(url) { line.add("qrCode", rows) }
        return line
    }

    func unshare(on http: inout HTTPServer) throws {
        let (wasOpen, own) = (sharing.key != nil, http.ipv4)
        // Connections from other devices outlast a listener that returns to loopback.
        if sharing != .off { current.withLock { $0 = own?.isLoopback == true ? .closed : .off } }
        let withdrawal = Result { try file.withdraw() }
        if wasOpen, let own, own.isLoopback {
            try http.moveListener(from: own.onAllAddresses, to: own)
        }
        try withdrawal.get()
    }

    private func open(_ http: inout HTTPServer, key: PhoneKey) throws {
        if let own = http.ipv4, own.isLoopback {
            try http.moveListener(from: own, to: own.onAllAddresses)
        }
        current.withLock { $0 = .open(key) }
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
