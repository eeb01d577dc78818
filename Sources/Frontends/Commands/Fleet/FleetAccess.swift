import Discovery
import FleetAdministration
import Identity
import Membership
import MeshSession
import Platform
import Policies
import Primitives
import Store

/// How the holder of a fleet's key reaches the fleet. The key certifies a temporary member, so this
/// works whatever the state of this machine's membership.
struct FleetAccess {
    /// The options of a client that joins a fleet as a temporary member.
    let settings: Settings
    private let directory: DataDirectory
    private let fleet: Fleet

    /// Prepares a connection to a fleet through `--peer`, or else the local node.
    ///
    /// - Parameter looksAround: Whether to search the local network if there is neither.
    init(to roster: Roster, from directory: DataDirectory, _ given: Settings, looksAround: Bool)
        throws
    {
        let invitation = roster.temporaryInvitation(
            secret: Bytes32(SystemEntropy.bytes(32)), at: WallTime.now().seconds)
        guard MemberList(of: roster.fleet, savedIn: directory).trustsKey else {
            throw CommandError(
                "The fleet no longer takes orders from this key, because the computer that had it "
                    + "has left or was revoked. Use bored invite and bored revoke on a member.")
        }
        var choice = SwarmChoice(data: directory.path)
        (choice.codes, choice.peers) = ([invitation.text], given.mesh.peers)
        settings = try Settings(
            client: choice, wait: given.string(.wait) ?? "5",
            looksAround: looksAround && Settings.allowsLocalDiscovery)
        (self.directory, fleet) = (directory, roster.fleet)
    }

    /// The secret for invite codes, from this computer's copy of the policy.
    var rendezvousSecret: RendezvousSecret? {
        DataDirectory.policy(of: fleet, in: directory.path)?.rendezvousSecret
    }

    func peers() throws -> BootstrapPeers { try settings.bootstrapPeers(directory) }

    /// Contacts the fleet, without waiting for a response.
    ///
    /// - Parameter isSurvey: Whether to make room for the states of all of the fleet's nodes.
    func visit(through peers: BootstrapPeers, isSurvey: Bool = false) throws -> FleetVisit {
        let timeout = try settings.seconds(.wait)
        let session = try settings.joinMesh(
            through: peers.addresses, stateLimit: isSurvey ? Limits.fleetNodeCount : nil,
            isObserver: true)
        return FleetVisit(session, through: peers, timeout: timeout)
    }

    /// Joins the fleet, and finds all the nodes that can be reached. Throws if none responds.
    func survey() throws -> FleetVisit {
        var visit = try visit(through: peers(), isSurvey: true)
        try visit.survey()
        return visit
    }

    /// Visits the fleet for `FleetVisit.update`.
    func update(_ roster: inout Roster, seeking word: String = "") throws {
        var visit = try visit(through: peers())
        _ = try visit.update(&roster, seeking: word)
        try visit.session.leave()
    }
}
