import Identity
import MeshNode
import Networking
import Primitives
import Runtime
import Store

/// Gives a node its ways into the mainline DHT: the nodes that an earlier run saved, and the
/// routers' addresses. No name is resolved while rendezvous is off.
struct MainlineAccess: ~Copyable {
    static let option = OptionSpecification(
        .dhtRouter, .list("ADDR:PORT"),
        "where rendezvous enters the BitTorrent DHT (default: three public routers)")

    private static let publicRouters = [
        "dht.libtorrent.org:25401", "dht.transmissionbt.com:6881", "router.bt.ouinet.work:6881",
    ]

    private var resolver: NameResolver
    private let directory: DataDirectory
    private var saved: [PeerAddress]?
    private var wasNeeded = false

    init(_ settings: Settings, in directory: DataDirectory) throws {
        let named = try settings.contactNames(of: Self.option.name)
        let routers = named.isEmpty ? try Self.publicRouters.map { try PeerName($0) } : named
        resolver = NameResolver(routers)
        self.directory = directory
    }

    /// Returns when to call this again.
    mutating func advance(_ loop: inout NodeLoop) throws -> Instant {
        let isNeeded = loop.node.needsMainlineRouters
        if exchange(&wasNeeded, with: isNeeded) != isNeeded { resolver.hurry() }
        if saved == nil {
            let contacts = directory.addresses(of: .mainlineNodes)
            loop.with { node, _, _ in node.mainlineContacts = contacts }
            saved = loop.node.mainlineContacts
        } else if !isNeeded, saved != loop.node.mainlineContacts {
            saved = loop.node.mainlineContacts
            try? directory.keep(loop.node.mainlineContacts, as: .mainlineNodes)
        }
        let answer = try resolver.advance(isMetered: loop.node.record.isMetered) { isNeeded }
        if let addresses = answer?.addresses, !addresses.isEmpty {
            loop.with { node, now, _ in node.setMainlineRouters(addresses, at: now) }
        }
        return resolver.nextDeadline
    }
}
