import Circle
import Discovery
import Identity
import Ledger
import MeshNode
import MeshSession
import Platform
import Primitives
import Runtime
import Sessions
import Store

extension OptionSpecification {
    /// Options for finding a bootstrap peer when no node runs on this machine.
    static let ways: [OptionSpecification] = [
        .peers,
        .init(
            "join", .value("CODE"),
            "use the mesh of this invite code, or with curated, this computer's curated swarm"),
        .init(
            "fleet", .value("KEY"),
            "connect only to members of this fleet (default: the fleet already joined)"),
        .init(
            "no-local-discovery", .flag,
            "neither discover nor announce nodes on the local network"),
    ]
}

/// Expands `--join` and `--fleet` into the options that they stand for.
///
/// `bored node` saves the invitation in its data directory. Unless `--swarm` is given, every
/// command that uses the directory then defaults to that swarm, and the node rejoins it on restart.
/// A user who has joined nothing and passes no `--data` gets the installed service's swarm.
enum Joining {
    static func fill(
        _ values: inout [String: [String]], of command: CommandSpecification,
        environment: (String) -> String?, readFile: (String) -> [UInt8]?
    ) throws(UsageError) {
        guard command.option("swarm") != nil else { return }
        let directory = values["data"]?.last ?? DataDirectory.defaultPath(environment: environment)
        if try CuratedJoining.fill(&values, of: command, in: directory) { return }
        if let key = values["fleet"]?.last {
            let name = "fleet:" + key.trimmingSpaces.lowercased()
            guard Fleet(swarm: name) != nil, values["swarm"]?.last ?? name == name else {
                throw UsageError(
                    "--fleet takes the 64-digit key from bored fleet list, and cannot be combined "
                        + "with --swarm."
                )
            }
            values["swarm"] = [name]
        }
        if let line = values["join"]?.last, !line.isEmpty {
            let invitation = try read(line)
            if let swarm = values["swarm"]?.last, swarm != invitation.swarm {
                throw UsageError(
                    "The invite code is for swarm '\(invitation.swarm)', but --swarm is "
                        + "'\(swarm)'. Omit one of them.")
            }
            values["swarm"] = [invitation.swarm]
            values["peer", default: []] += invitation.addresses.map(\.description)
            return
        }
        // A swarm that is named needs no saved state, unless it is a fleet.
        guard values["swarm"]?.last.map({ Fleet(swarm: $0) != nil }) ?? true else { return }
        let isService = directory == Installation.path
        let isAlone = values["alone"]?.last == "true"
        // The gateway reads the node's settings itself, because it may start before the node does.
        if isService, command.name != "node", values["swarm"] == nil, !isAlone,
            let configured = try ServiceFollowing.configured(readFile)
        {
            values["swarm"] = [configured.swarm]
            if configured.admitsToFleet { return use(configured, &values, of: command) }
        }
        if let invitation = try saved(in: directory, readFile),
            values["swarm"]?.last ?? invitation.swarm == invitation.swarm
        {
            return use(invitation, &values, of: command)
        }
        guard !isService, !isAlone else { return }
        if values["data"] == nil, values["swarm"] == nil {
            values["swarm"] = try ServiceFollowing.swarm(readFile).map { [$0] }
        }
        guard let swarm = values["swarm"]?.last,
            let (invitation, nonce) = ServiceFollowing.credentials(for: swarm, readFile)
        else { return }
        use(invitation, &values, of: command)
        values["joined-nonce"] = [String(nonce)]
    }

    /// The invite code that is saved in a data directory, if any.
    private static func saved(in directory: String, _ readFile: (String) -> [UInt8]?)
        throws(UsageError) -> Invitation?
    {
        let path = DataDirectory.invitationPath(in: directory)
        // A path containing `#` stands for several.
        guard !directory.isEmpty, !directory.contains("#"), let bytes = readFile(path) else {
            return nil
        }
        guard let invitation = try? Invitation(in: String(decoding: bytes, as: UTF8.self)) else {
            throw UsageError(
                "\(path), which records the swarm that this computer joined, is corrupt. Rejoin "
                    + "with --join, or delete the file.")
        }
        return invitation
    }

    private static func use(
        _ invitation: Invitation, _ values: inout [String: [String]],
        of command: CommandSpecification
    ) {
        values["joined"] = [invitation.text]
        values["swarm"] = [invitation.swarm]
        // Other commands go through the local node.
        if command.name == "node", values["peer"] == nil {
            values["peer"] = invitation.peers
        }
    }

    static func read(_ line: String) throws(UsageError) -> Invitation {
        do throws(InvitationError) { return try Invitation(in: line) } catch {
            let reason =
                switch error {
                case .absent: "is invalid: it has no word that starts with 'bored'"
                case .short: "is incomplete. Copy all of it"
                case .damaged: "has a wrong or missing character. Copy it again"
                case .unknownVersion:
                    "cannot be read. It may be mistyped or from a newer version"
                }
            throw UsageError("This invite code \(reason).")
        }
    }
}

extension Settings {
    /// Whether a command may use mDNS to discover nodes on the local network.
    var looksAround: Bool { !flag("no-local-discovery") }

    /// The decoded invite code passed with `--join`, if any.
    func invitation() -> Invitation? {
        string("join").flatMap { try? Invitation(in: $0) }
    }

    /// The decoded invite code passed with `--join`, or else the one saved in the data directory.
    func joined() -> Invitation? {
        invitation() ?? string("joined").flatMap { try? Invitation(in: $0) }
    }

    /// The bootstrap peers for a fleet member that runs no node.
    var fleetContacts: [PeerAddress] {
        joined().flatMap { $0.admitsToFleet ? $0.addresses : nil } ?? []
    }

    /// Settings for a short-lived client of a swarm, using the data directory's membership.
    static func visiting(_ swarm: String, from directory: String?) throws -> Settings {
        let directory = directory ?? DataDirectory.defaultPath(environment: environmentValue)
        return try Settings(
            HealthCommand.specification, arguments: ["--swarm", swarm, "--data", directory],
            environment: { _ in nil }, readFile: { try? FileBytes.read($0) })
    }

    /// This machine's credentials if the swarm is a fleet, and nil otherwise. Throws if this
    /// machine or user is not a member.
    func membership() throws -> FleetMembership? {
        guard let fleet = Fleet(swarm: try swarmName()) else { return nil }
        let nonce = string("joined-nonce").flatMap { UInt64($0) } ?? 0
        if let invitation = joined(),
            let membership = try checkingMembership({
                try FleetMembership(invitation, nonce: nonce, in: dataDirectory())
            })
        {
            return membership
        }
        guard (try? ServiceFollowing.swarm(ServiceFollowing.localFile)) == fleet.swarmName else {
            throw CommandError(
                "This computer is not a member of fleet \(fleet.key.short). Get an invite code "
                    + "from bored invite and pass it to bored join.")
        }
        let remedy =
            ServiceSwarm.memberPaths.contains(where: ModelFiles.isThere)
            ? "Run sudo adduser \(UserAccount.current.name) bored, then log out and back in."
            : "Share it by running sudo bored join CODE."
        throw CommandError(
            "The installed service is in a fleet, and this user cannot read its membership. "
                + remedy + " bored run, the web UI and --alone work without it.")
    }

    /// Gives a node the credentials that prove its membership in its circle, and in the swarm if
    /// that is a fleet. Throws if this machine is not a member of the fleet.
    func addMembership(to loop: inout NodeLoopSettings, for bearer: NodeID) throws {
        if let curatedSwarm { return try addCatalog(of: curatedSwarm, to: &loop) }
        loop.node.circle.key = try circleKey()
        guard let membership = try membership() else { return }
        loop.node.circle.isHome = isHome
        try checkingMembership { try membership.apply(to: &loop, for: bearer) }
        loop.openLedger = LedgerWriter.open
        loop.directory = try dataDirectory()
    }
}
