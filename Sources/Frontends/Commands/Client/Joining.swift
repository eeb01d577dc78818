import Discovery
import Identity
import MeshNode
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
            "invite code from bored invite, which names a swarm and bootstrap peers"),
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
enum Joining {
    static func fill(
        _ values: inout [String: [String]], of command: CommandSpecification,
        environment: (String) -> String?, readFile: (String) -> [UInt8]?
    ) throws(UsageError) {
        guard command.option("swarm") != nil else { return }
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
        let folder = values["data"]?.last ?? DataDirectory.defaultPath(environment: environment)
        let named = values["swarm"]?.last
        // A path containing `#` stands for several.
        guard named.map({ Fleet(swarm: $0) != nil }) ?? true, !folder.isEmpty,
            !folder.contains("#"),
            let bytes = readFile(DataDirectory.invitationPath(in: folder))
        else { return }
        guard let invitation = try? Invitation(in: String(decoding: bytes, as: UTF8.self)) else {
            throw UsageError(
                "\(DataDirectory.invitationPath(in: folder)), which records the swarm that this "
                    + "computer joined, is corrupt. Rejoin with --join, or delete the file.")
        }
        guard named ?? invitation.swarm == invitation.swarm else { return }
        values["joined"] = [invitation.text]
        values["swarm"] = [invitation.swarm]
        // Other commands go through the local node.
        if command.name == "node", values["peer"] == nil {
            values["peer"] = invitation.addresses.map(\.description)
        }
    }

    static func read(_ line: String) throws(UsageError) -> Invitation {
        do throws(InvitationError) { return try Invitation(in: line) } catch {
            let reason =
                switch error {
                case .absent: "has no word that starts with 'bored'"
                case .short: "is incomplete. Copy all of it"
                case .damaged: "has a wrong or missing character. Copy it again"
                case .unknownVersion:
                    "cannot be read. It may be mistyped or from a newer version"
                }
            throw UsageError(
                "--join takes an invite code from bored invite, but this one \(reason).")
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
        joined().flatMap { $0.certificate == nil ? nil : $0.addresses } ?? []
    }

    /// Settings for a short-lived client of a swarm, using the data directory's membership.
    static func visiting(_ swarm: String, from folder: String?) throws -> Settings {
        let folder = folder ?? DataDirectory.defaultPath(environment: environmentValue)
        return try Settings(
            HealthCommand.specification, arguments: ["--swarm", swarm, "--data", folder],
            environment: { _ in nil }, readFile: { try? FileBytes.read($0) })
    }

    /// Gives a node the credentials that prove its membership, if the swarm is a fleet. Throws if
    /// this machine is not a member.
    func addMembership(to loop: inout NodeLoopSettings, for bearer: NodeID) throws {
        guard let fleet = Fleet(swarm: try swarmName()) else { return }
        guard let invitation = joined(), let certificate = invitation.certificate else {
            throw CommandError(
                "This computer is not a member of fleet \(fleet.key.short). Get an invite code "
                    + "from bored fleet invite and pass it to bored fleet join.")
        }
        let directory = try dataDirectory()
        loop.node.sessions.door = try directory.door(
            of: fleet, certificate, invitation.secret, bearer)
        loop.node.region = certificate.region
        loop.directory = directory
    }
}

extension DataDirectory {
    /// Sets up admission control for a fleet. Throws if the certificate does not admit this
    /// machine.
    @discardableResult
    func door(
        of fleet: Fleet, _ certificate: Certificate, _ secret: Bytes32?, _ bearer: NodeID
    ) throws -> FleetAdmission {
        let member = try secret.map { NodeKeys(onlySigningWith: $0) } ?? keys()
        let now = WallTime.now().seconds
        var door = FleetAdmission(
            fleet, certificate: certificate, member: member, bearer: bearer, calendarSeconds: now)
        if let list = revocations() { door.take(list) }
        guard door.admits(door.pass, of: bearer) == nil else { return door }
        let reason =
            member.id != certificate.member
            ? "is for node \(certificate.member.short), but this is node \(member.id.short)"
            : certificate.until <= now
                ? "expired on \(Day.text(certificate.until))" : "is not valid"
        throw CommandError(
            "The fleet certificate \(reason). Ask the holder of the fleet key for a new invite "
                + "code.")
    }
}
