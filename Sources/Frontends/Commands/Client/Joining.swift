import Discovery
import Identity
import MeshNode
import Primitives
import Sessions
import Runtime

extension OptionSpecification {
    /// How a command comes to its first node, if none runs on this computer.
    static let ways: [OptionSpecification] = [
        .peers,
        .init(
            "join", .value("LINE"),
            "the line that bored invite prints: a swarm, and nodes to join through"),
        .init(
            "fleet", .value("KEY"),
            "meet members of this fleet alone; by default the one that was joined"),
        .init(
            "no-local-discovery", .flag,
            "neither look for nodes on the local network nor be found there"),
    ]
}

/// What `--join` says, in the options that it stands for.
///
/// `bored node` keeps the invitation in its data folder. Without `--swarm` all commands of this
/// folder then mean that swarm, and the node joins it again at its next start.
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
                    "--fleet takes the 64 digits that bored fleet list prints, and no --swarm."
                )
            }
            values["swarm"] = [name]
        }
        if let line = values["join"]?.last, !line.isEmpty {
            let invitation = try read(line)
            if let swarm = values["swarm"]?.last, swarm != invitation.swarm {
                throw UsageError(
                    "The invitation is to the swarm '\(invitation.swarm)', and --swarm says "
                        + "'\(swarm)': leave one of them out.")
            }
            values["swarm"] = [invitation.swarm]
            values["peer", default: []] += invitation.addresses.map(\.description)
            return
        }
        let folder = values["data"]?.last ?? DataDirectory.defaultPath(environment: environment)
        let named = values["swarm"]?.last
        // A path with `#` stands for several.
        guard named.map({ Fleet(swarm: $0) != nil }) ?? true, !folder.isEmpty,
            !folder.contains("#"),
            let bytes = readFile(DataDirectory.invitationPath(in: folder))
        else { return }
        guard let invitation = try? Invitation(in: String(decoding: bytes, as: UTF8.self)) else {
            throw UsageError(
                "\(DataDirectory.invitationPath(in: folder)) should say which swarm this computer "
                    + "has joined, and is damaged: join again by --join, or remove it.")
        }
        guard named ?? invitation.swarm == invitation.swarm else { return }
        values["joined"] = [invitation.text]
        values["swarm"] = [invitation.swarm]
        // Others ask the node of this computer.
        if command.name == "node", values["peer"] == nil {
            values["peer"] = invitation.addresses.map(\.description)
        }
    }

    static func read(_ line: String) throws(UsageError) -> Invitation {
        do throws(InvitationError) { return try Invitation(in: line) } catch {
            let reason =
                switch error {
                case .absent: "this is none, since it has no word that begins with 'bored'"
                case .short: "the end of this one is missing: copy all of it"
                case .damaged: "in this one a letter is wrong or missing: copy it again"
                case .unknownVersion:
                    "this one can't be read: is it copied right, and made by a newer program?"
                }
            throw UsageError("--join takes the line that bored invite prints, and \(reason).")
        }
    }
}

extension Settings {
    /// Whether nodes may be looked for on the local network.
    var looksAround: Bool { !flag("no-local-discovery") }

    /// The invitation that somebody gave to this command.
    func invitation() -> Invitation? {
        string("join").flatMap { try? Invitation(in: $0) }
    }

    /// The same, or the one that the data folder keeps.
    func joined() -> Invitation? {
        invitation() ?? string("joined").flatMap { try? Invitation(in: $0) }
    }

    /// Whom a member of a fleet asks that has no node of its own.
    var fleetContacts: [PeerAddress] {
        joined().flatMap { $0.certificate == nil ? nil : $0.addresses } ?? []
    }

    /// For a short visit to a swarm, as the member that a data folder is.
    static func visiting(_ swarm: String, from folder: String?) throws -> Settings {
        let folder = folder ?? DataDirectory.defaultPath(environment: environmentValue)
        return try Settings(
            HealthCommand.specification, arguments: ["--swarm", swarm, "--data", folder],
            environment: { _ in nil }, readFile: { try? FileBytes.read($0) })
    }

    /// Gives a node its pass, where the swarm is a fleet. Throws where this computer is no member.
    func addMembership(to loop: inout NodeLoopSettings, for bearer: NodeID) throws {
        guard let fleet = Fleet(swarm: try swarmName()) else { return }
        guard let invitation = joined(), let certificate = invitation.certificate else {
            throw CommandError(
                "This computer is no member of the fleet \(fleet.key.short): get a line from bored "
                    + "fleet invite, and give it to bored fleet join.")
        }
        let directory = try dataDirectory()
        loop.node.sessions.door = try directory.door(
            of: fleet, certificate, invitation.secret, bearer)
        loop.node.region = certificate.region
        loop.directory = directory
    }
}

extension DataDirectory {
    /// Throws where the certificate would not let this computer in.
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
            ? "is for the node \(certificate.member.short), and this is \(member.id.short)"
            : certificate.until <= now
                ? "has ended on \(Day.text(certificate.until))" : "does not hold"
        throw CommandError(
            "The fleet's certificate \(reason): get a new line from who has its key.")
    }
}
