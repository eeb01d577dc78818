import Identity
import MeshSession
import Networking
import Presence
import Primitives
import Runtime
import Store
import Wire

/// The state of the mesh as observed from this computer.
struct MeshCondition {
    let place: ComputerCondition.NodePlace
    /// Whether the user named bootstrap peers with `--peer`.
    let hasPeers: Bool
    let answers: Bool
    /// Whether this computer joined its swarm with an invite code that names other nodes.
    let isInvited: Bool
    let isFleet: Bool
    let hasOtherComputers: Bool
    /// Whether the local node talks to no other computer, so that its network does not matter.
    let isClosed: Bool
    /// The number of models that the local node should serve but cannot find anywhere.
    let unknownModelCount: Int
    /// The number of other nodes that are known, and how many of them responded.
    let otherCount: Int
    let reachedCount: Int
    /// The addresses that the local node advertises.
    let addresses: [PeerAddress]
    let reach: Reach?
    let wasDialedLocally: Bool
    /// The network inside this computer that the local node is in, and whether it announces no way
    /// into it.
    let guestNetwork: GuestNetwork?
    let isConfined: Bool
    /// Whether none of the local node's bootstrap peers on the internet responds.
    let isCutOff: Bool
    /// A lower bound on how far this computer's clock is behind other nodes' clocks.
    let clockLagMilliseconds: UInt64

    init(_ sight: MeshSight, from computer: ComputerCondition, wallMilliseconds wall: UInt64) {
        (place, hasPeers, isFleet) = (computer.place, computer.hasPeers, computer.swarm.isFleet)
        answers = sight.hasResponse
        isInvited = computer.isInvited && !sight.fleet.snapshot.isLastMember
        hasOtherComputers = sight.fleet.snapshot.members.count > 1
        isClosed = computer.node?.isClosed == true
        unknownModelCount = computer.unstoredModels.count { name in
            !sight.health.models.contains { model in
                model.name.lowercased() == name.lowercased()
                    || model.digest.description.hasPrefix(name.lowercased())
            }
        }
        let usual = place == .port ? ControlClient.addresses(port: 7777) : []
        let own =
            computer.node?.id
            ?? sight.states.first { $0.record.addresses.contains(where: usual.contains) }?.state.id
        let others = sight.health.nodes.filter { $0.state.id != own }
        otherCount = others.count
        reachedCount = others.count { $0.roundTrip != nil || !sight.hasProbed }
        let record = sight.states.first { $0.state.id == own }?.record
        (addresses, reach) = (record?.addresses ?? [], record?.reach)
        (guestNetwork, isConfined) = (.current, GuestNetwork.confining(addresses) != nil)
        let signals = computer.presence?.signals ?? []
        isCutOff = signals.contains(PresenceReport.cutOffSignal)
        wasDialedLocally = signals.contains(PresenceReport.dialedSignal)
        // A state's sequence number starts at its signer's clock, and never runs ahead of it.
        let times = sight.states.filter { $0.state.id != own }.map(\.state.sequence).sorted()
        clockLagMilliseconds = times.isEmpty ? 0 : max(times[times.count / 2], wall) - wall
    }
}
