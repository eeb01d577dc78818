public import Circle
public import Discovery
public import Identity
public import Platform
import Primitives
public import Store

/// The swarm that a process is in, and what gets it in. `SwarmChoice.resolve` works it out.
public struct ResolvedSwarm: Sendable {
    public internal(set) var swarm = Swarm.public
    /// The code that the user has given, or else the one that the computer has joined with.
    public internal(set) var code: Invitation?
    /// The host names and addresses to contact. If there are none, the local node will do.
    public internal(set) var peers: [String]
    /// The data directory, unless it is the user's default one.
    public let data: String?
    /// The curated swarm to which a node's options lend the computer.
    public internal(set) var lentTo: Invitation?
    /// For a curated swarm's client, the data directory of this computer's node in that swarm.
    public internal(set) var curatedNodePath: String?
    /// The damaged file that keeps the computer from the swarm that it has joined. The process is
    /// then in none, and talks to no other computer.
    public internal(set) var closure: AccessFault?
    /// Whether the process talks to no other computer unless its owner has chosen a mesh.
    public internal(set) var isClosedByDefault = false
    var isCodeGiven = false
    var isVisitor = false
    var nonce: UInt64 = 0

    public init(peers: [String], data: String?) { (self.peers, self.data) = (peers, data) }

    public var givenCode: Invitation? { isCodeGiven ? code : nil }

    /// Whether the swarm is a fleet that `bored invite` has created.
    public var isHome: Bool { code.map { $0.isHome && $0.admitsToFleet } ?? false }

    /// This computer's credentials if the swarm is a fleet. Throws if this user has none.
    public func membership(in directory: DataDirectory) throws -> FleetMembership? {
        guard let fleet = swarm.fleet else { return nil }
        if let code,
            let own = try FleetMembership(code, nonce: nonce, isVisitor: isVisitor, in: directory)
        {
            return own
        }
        guard (try? ServiceFollowing.swarm(SwarmChoice.localFile)) == swarm else {
            throw DataError(
                "This computer is not a member of fleet \(fleet.key.short). Get an invite code "
                    + "from bored invite and pass it to bored join.")
        }
        let remedy =
            ServiceSwarm.memberPaths.contains(where: ModelFiles.isThere)
            ? "Run sudo adduser \(UserAccount.current.name) bored, then log out and back in."
            : "Share it by running sudo bored join CODE."
        throw DataError(
            "The installed service is in a fleet, and this user cannot read its membership. "
                + remedy + " bored run, the web UI and --alone work without it.")
    }

    /// Makes a node or server a member of the household whose code is in its options. Those may
    /// have the code for years, so only the first start with it counts.
    public func enlist(_ directory: DataDirectory) throws {
        guard let code = givenCode else { return }
        let audit = AccessAudit(of: directory.path)
        // A numbered directory was not known when the swarm was worked out.
        if let fault = audit.closure(despite: code) {
            throw DataError(fault.sentence + " Start it with a new code.")
        }
        guard isHome, let fleet = swarm.fleet, !audit.hasLostList || !audit.hasJoined(with: code)
        else { return }
        let saved = directory.invitation
        let own = MemberList(of: fleet, savedIn: directory).member(try directory.keys().id)
        let isListed = own.map { $0.code == code.delegation?.id && $0.leftAt <= $0.joinedAt }
        guard saved != code, isListed != true else { return }
        try FleetMembership.enlist(with: code, in: directory)
    }

    /// Saves the code in a node's options for its next start.
    public func rememberGivenCode(in directory: DataDirectory) throws(DataError) {
        guard let givenCode, givenCode != directory.invitation else { return }
        try directory.keep(givenCode)
        try AccessAudit.discardLostFiles(in: directory.path)
    }

    /// The key with which a client proves that it belongs to the local node's circle, if this user
    /// has one.
    public func circleKey(in directory: DataDirectory?) -> CircleKey? {
        swarm.isFleet ? .fleet : circleSecret(in: directory).map(CircleKey.secret)
    }

    /// The secret in the given code, or else that of the local node.
    public func circleSecret(in directory: DataDirectory?) -> [UInt8]? {
        if let secret = givenCode?.circleSecret { return secret }
        guard let directory else { return nil }
        let (own, saved) = (DataDirectory.circleSecret(in: directory.path), code?.circleSecret)
        guard data == nil, directory.runningNode() == nil else { return own ?? saved }
        return saved ?? DataDirectory.circleSecret(in: Installation.path) ?? own
    }
}
