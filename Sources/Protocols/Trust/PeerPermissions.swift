public import Wire

/// Decides what a peer may have this node do: use it while its computer is busy, add a model, run a
/// program, or accept results without checking them.
///
/// The peer is already connected. Outside a fleet, anyone who knows the swarm may connect. In a
/// fleet, the handshake requires a certificate that `FleetAdmission` accepts.
public struct PeerPermissions: Sendable {
    /// Whether the computer is idle, and if not, why.
    public var presence = Presence.idle
    /// The reasons for not being idle during which the node still serves its circle. For any other
    /// reason it unloads its layers, and so can serve nobody.
    public var servesCircleDuring: [Presence] = []
    /// Whether the node is an ephemeral client, which works only for itself.
    public var isClient = false
    public var isMetered = false
    /// Whether the owner lets the circle make this node download and serve models.
    public var takesModels = true
    public var isInFleet = false
    /// Whether an operator has given the node's fleet a policy.
    public var hasPolicy = false
    /// Whether the node has lost that policy, and so can't tell whom it may serve.
    public var awaitsPolicy = false
    /// Whether the node's fleet is one household's.
    public var isHome = false
    /// Whose sandboxed programs the owner allows, besides those of the listed publishers.
    public var runsProgramsOfCircle = false
    public var runsProgramsOfAnyone = false
    public var check = TrustSettings.Check.strangers

    public init() {}

    /// Why a peer may not have this node do something, or nil if it may.
    public func refusal(of action: PeerAction, by peer: PeerRelation) -> PeerRefusal? {
        // Only the circle may use a busy node.
        let isAvailable =
            !awaitsPolicy
            && (presence == .idle || peer.isInCircle && servesCircleDuring.contains(presence))
        let mayAddModels = peer.isInCircle && takesModels && !isClient
        switch action {
        case .continueWork: return peer.isSelf || isAvailable ? nil : .busy
        case .runStage(let payment):
            guard !peer.isSelf else { return nil }
            guard isAvailable || peer.isOwner && presence != .leaving else { return .busy }
            switch payment {
            case .accepted: return nil
            case .unpaid: return .unpaid
            case .unpaidWithoutVouchers: return .forbidden
            case .overdrawn: return .overdrawn
            }
        case .runTask(let payment):
            guard !peer.isSelf else { return nil }
            guard !isClient, payment != .unpaidWithoutVouchers else { return .forbidden }
            return payment == .unpaid ? .unpaid : isAvailable ? nil : .busy
        case .forwardInputs:
            guard !peer.isSelf else { return nil }
            return isMetered ? .forbidden : isAvailable ? nil : .busy
        case .addModel: return mayAddModels ? nil : .forbidden
        case .deleteModel(let isImported):
            // An imported model may be the only copy. Outside a fleet, nobody can be revoked.
            let isAllowed = isHome || !hasPolicy && (isInFleet || !isImported)
            return mayAddModels && isAllowed ? nil : .forbidden
        case .pause: return peer.isInCircle && isHome && !isClient ? nil : .forbidden
        case .storePiece:
            guard mayAddModels else { return .forbidden }
            // A download takes little CPU time, so someone who uses the computer won't notice it.
            return isAvailable || presence == .userActive || presence == .foreignLoad ? nil : .busy
        case .runProgram(let isFromListedPublisher):
            let isAllowed = runsProgramsOfAnyone || runsProgramsOfCircle && peer.isInCircle
            return isAllowed || isFromListedPublisher ? nil : .forbidden
        case .skipChecks:
            let checksNearbyPeers = check == .spot || check == .twice
            return peer.isTrusted || peer.isNearby && !checksNearbyPeers ? nil : .forbidden
        case .takeOrders:
            // A household's checks look for faulty computers, which don't choose when to be wrong.
            let isFamily = check == .strangers && isHome && peer.isInCircle
            return check == .none || isFamily ? nil : refusal(of: .skipChecks, by: peer)
        }
    }
}

/// Something that a peer wants of this node.
public enum PeerAction: Hashable, Sendable {
    /// Keep running the stages and tasks that the node has accepted from the peer.
    case continueWork
    /// Run layers for a new request.
    case runStage(PeerPayment)
    case runTask(PeerPayment)
    /// Pass a job's inputs on to its other workers.
    case forwardInputs
    /// Download and serve a model, or offer one that is in the store.
    case addModel
    case deleteModel(isImported: Bool)
    /// Pause or resume the node, as its owner can.
    case pause
    /// Store a piece of a model that the peer is still importing.
    case storePiece
    /// Run the peer's WebAssembly program, in a task that `runTask` has to allow too.
    case runProgram(isFromListedPublisher: Bool)
    /// Accept the peer's results without spot checks, and keep no reputation for it.
    case skipChecks
    /// Accept tokens that the peer has sampled. Checks compare activations, so a peer that could
    /// cheat must get steps whether or not it is being checked, or it would know when it is not.
    case takeOrders
}

/// How a peer is related to this node. A stranger has none of these relations.
public struct PeerRelation: Hashable, Sendable {
    public var isSelf = false
    /// Whether the peer is a client of the circle on this computer, whose requests always run.
    public var isOwner = false
    /// Whether the peer belongs to this node's circle. Every member of its fleet does.
    public var isInCircle = false
    /// Whether the peer is this node, or its owner has named it with `--trust`.
    public var isTrusted = false
    /// Whether the peer is on this computer or its local network.
    public var isNearby = false

    public init() {}
}

/// Where a peer stands under the payment terms of this node's fleet.
public enum PeerPayment: Hashable, Sendable {
    /// The peer pays, or doesn't have to.
    case accepted
    /// The fleet serves only its gateways, and the peer is not one.
    case unpaid
    /// The fleet serves only its gateways, and the peer's software is too old to sign vouchers.
    case unpaidWithoutVouchers
    /// The peer has left too much work unsigned.
    case overdrawn
}

/// Why a peer may not have this node do something.
public enum PeerRefusal: Hashable, Sendable {
    /// The computer is not idle, or the node is leaving.
    case busy
    case forbidden
    case unpaid
    case overdrawn
}
