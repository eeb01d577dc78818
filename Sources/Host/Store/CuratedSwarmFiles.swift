public import Primitives
public import Discovery
import Glibc
public import Identity
public import Platform

/// The files with which a data directory lends its computer to a curated swarm.
///
///     curated         the swarm's invite code
///     curated-node    the data directory of the second node, which serves that swarm
///     curated-ledger  that node's ledger, traffic count and `CuratedUsage`, which outlast leaving
public struct CuratedSwarmFiles: Sendable {
    private let codeFile: AccessFile
    public let nodePath: String
    public let ledgerPath: String

    public init(in folder: String) {
        (codeFile, nodePath) = (AccessFile(.curated, in: folder), folder + "/curated-node")
        ledgerPath = folder + "/curated-ledger"
    }

    /// The second node's model store, or a link to it.
    var storePath: String { nodePath + "/models" }
    /// Where that store is within the computer's own, once `bored model move` has moved that.
    static let movedStore = "/curated"

    /// The code of the curated swarm that the computer has joined, if any.
    public var invitation: Invitation? {
        codeFile.read().invitation.flatMap { $0.curatedSwarm == nil ? nil : $0 }
    }

    /// Whether the computer is in a curated swarm, even if its code is damaged.
    public var hasJoined: Bool { codeFile.exists }

    /// What the second node last said of itself. One that was killed leaves this behind.
    public var node: RunningNode? {
        (try? FileBytes.read(nodePath + "/node.json")).flatMap { RunningNode(json: $0) }
    }

    /// Other nodes for commands to contact while the second node has no traffic left.
    public var substitutes: [PeerAddress]? { Self.substitutes(in: nodePath) }

    /// The nodes that a second node or a client has saved in its data directory.
    public static func substitutes(in folder: String) -> [PeerAddress]? {
        (try? FileBytes.read(folder + "/substitutes")).map { bytes in
            bytes.split(separator: 0x0A).compactMap {
                PeerAddress(String(decoding: $0, as: UTF8.self))
            }
        }
    }

    /// Joins a curated swarm, or leaves it if `invitation` is nil. A running node notices.
    public func keep(_ invitation: Invitation?) throws(DataError) {
        do {
            guard let invitation else { return try codeFile.remove() }
            try codeFile.write(invitation.line)
        } catch { throw DataError(error) }
    }

    /// Prepares the second node's directory, and empties it if it was another swarm's.
    public func nodeDirectory(for invitation: Invitation) throws(DataError) -> DataDirectory {
        let saved = DataDirectory.invitation(in: nodePath)
        if saved?.swarm != invitation.swarm { removeNode() }
        // The computer's users read the node's address and the catalog there.
        do throws(SystemError) {
            try Files.makeDirectory(nodePath)
            let own = Files.parent(of: nodePath) + "/models"
            if Files.linkTarget(own) != nil, Files.isDirectory(own), !Files.isDirectory(storePath) {
                let moved = Files.realPath(own) + Self.movedStore
                try Files.makeDirectory(moved)
                try Files.makeLink(at: storePath, to: moved)
            }
        } catch { throw DataError(error) }
        let directory = try DataDirectory(nodePath)
        if saved != invitation { try directory.keep(invitation) }
        return directory
    }

    public func removeNode() {
        if let moved = Files.linkTarget(storePath), moved.hasSuffix(Self.movedStore) {
            Files.removeAll(moved)
        }
        Files.removeAll(nodePath)
    }
}

extension DataDirectory {
    /// Where the second node in this directory keeps its ledger.
    public func curatedLedger() -> DataDirectory {
        let files = CuratedSwarmFiles(in: Files.parent(of: path))
        guard files.nodePath == path else { return self }
        try? Files.makeDirectory(files.ledgerPath)
        return (try? DataDirectory(files.ledgerPath)) ?? self
    }

    /// Joins or leaves a curated swarm from another process than the node's.
    public func lend(to invitation: Invitation?) throws(DataError) {
        let files = CuratedSwarmFiles(in: path)
        try files.keep(invitation)
        if invitation == nil, runningNode() == nil { files.removeNode() }
    }

    /// Saves the nodes that commands contact in case their usual ones are out of reach.
    public func keep(substitutes records: [NodeRecord]) throws(SystemError) {
        // A public node counts as NATed until a stranger has reached it, as after a restart.
        let likeliest = records.filter { !$0.isHidden } + records.filter(\.isHidden)
        let substitutes = likeliest.compactMap { record in
            // A stranger's private address would be somebody else on this computer's network.
            record.addresses.first { !$0.isPrivate && !$0.isLoopback }
        }.prefix(8)
        guard !substitutes.isEmpty else { return try Files.remove(file("substitutes")) }
        try Files.write(substitutes.flatMap { "\($0)\n".utf8 }, to: file("substitutes"))
    }
}
