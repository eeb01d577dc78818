public import Circle
import Presence
import Primitives
import Store
import Wire

/// A model that the user can name, and whether it can run now.
public struct FleetModel: Sendable {
    /// How soon a request for a model would be answered, if at all.
    public enum State: String, Sendable {
        case pinned, loaded, loading
        /// The next request loads it.
        case notLoaded = "not loaded"
        /// An embedding model or reranker, which needs no loading.
        case ready
        case unavailable
    }

    /// The model's description, from any computer that has it.
    public let about: ModelCopy
    public let isPinned: Bool
    /// Whether the latest record of its name is for this model.
    public let isLatest: Bool
    /// The repository from which some computer downloaded it, or empty.
    public let origin: String
    /// The computers that store some of it, and those that store all of it.
    public let computers: [String]
    public let wholeOn: [String]
    /// Whether the client's own store has all of it, and it fits in the client's memory.
    public let runsHere: Bool
    public private(set) var state = State.notLoaded
    public private(set) var obstacle: Obstacle?
    /// The computers that a request for it wakes. With these, it has no obstacle.
    public private(set) var sleepers: Sleepers?
    /// Whether the user has brought it here, and not just used or served a stranger's model.
    private let isOwn: Bool

    public var isLoaded: Bool { state == .loaded || state == .pinned }

    /// False if the model can run, only waits for a choice of the user's, or is a leftover.
    public var isFault: Bool {
        switch obstacle {
        case .storedOffline, .memory, .disk, .lost, .damaged: true
        case .incomplete: isOwn || isPinned
        // The revocation is the fault.
        case .deleted, .unknown, .pins, .revoked, nil: false
        }
    }

    init(_ about: ModelCopy, in fleet: FleetSnapshot, here: FleetReport.Client, loss: LostModel?) {
        let model = about.model
        let own = here.copies.first { $0.model == model }
        isLatest = fleet.records.contains { $0.model == model }
        (self.about, isPinned) = (about, fleet.pinned.contains(model))
        let copies = fleet.members.map(\.inventory).compactMap { inventory in
            inventory.copy(of: model).map { (computer: inventory.name, copy: $0) }
        }
        computers = copies.filter { $0.copy.hasPiece.contains(true) }.map(\.computer)
        isOwn = copies.contains {
            $0.copy.isImported || fleet.isPrivate && $0.copy.hasPiece.dropFirst().contains(true)
        }
        wholeOn = copies.filter(\.copy.isWhole).map(\.computer)
        origin = copies.map(\.copy.origin).first { !$0.isEmpty } ?? about.origin
        let isHeld = fleet.held.contains { $0.model == model }
        runsHere = own?.isWhole == true && about.layersByteCount <= here.memoryByteCount
        obstacle = missingPieces(in: fleet, own: own)
        switch obstacle {
        // Strangers may hold what the user's computers lack.
        case .incomplete where isHeld, .unknown where isHeld: obstacle = nil
        case .some where fleet.isRevoked: obstacle = .revoked
        case .incomplete where here.damaged.contains(model),
            .unknown where here.damaged.contains(model):
            obstacle = .damaged(pull: ModelCopy.pullCommand(of: origin, as: about.name))
        case .incomplete: obstacle = loss.map(Obstacle.lost) ?? obstacle
        default: break
        }
        if about.kind == .chat, !isHeld, !runsHere {
            obstacle = obstacle ?? missingRoom(in: fleet, own: own, here.memoryByteCount)
        }
        sleepers = Sleepers(removing: obstacle, in: fleet) {
            Self(about, in: $0, here: here, loss: loss).obstacle == nil
        }
        if sleepers != nil { obstacle = nil }
        let isLoading = fleet.members.contains { member in
            member.state?.pending.contains { $0.model == model && !$0.layers.isEmpty } == true
        }
        state =
            if obstacle != nil { .unavailable } else if about.kind != .chat {
                .ready
            } else if isHeld { isPinned ? .pinned : .loaded } else {
                isLoading ? .loading : .notLoaded
            }
    }

    private func missingPieces(in fleet: FleetSnapshot, own: ModelCopy?) -> Obstacle? {
        func indices(_ copy: ModelCopy?) -> [Int] {
            copy?.hasPiece.enumerated().filter(\.element).map(\.offset) ?? []
        }
        func indices(on member: FleetSnapshot.Member) -> [Int] {
            indices(member.inventory.copy(of: about.model))
        }
        let missing = Set(about.hasPiece.indices).subtracting(indices(own))
            .subtracting(fleet.members.filter { $0.state != nil }.flatMap(indices(on:)))
        guard !missing.isEmpty, fleet.omittedCount == 0 else { return nil }
        guard fleet.members.contains(where: \.isHeardOf) else { return .unknown }
        let holders = fleet.members.filter { !missing.isDisjoint(with: indices(on: $0)) }
        guard missing.isSubset(of: holders.flatMap(indices(on:))) else {
            return .incomplete(pull: ModelCopy.pullCommand(of: origin, as: about.name))
        }
        let sufficient = holders.filter { missing.isSubset(of: indices(on: $0)) }
        let names = (sufficient.isEmpty ? holders : sufficient).map(\.inventory.name)
        return .storedOffline(names, isOneEnough: !sufficient.isEmpty)
    }

    private func missingRoom(in fleet: FleetSnapshot, own: ModelCopy?, _ ownMemory: UInt64)
        -> Obstacle?
    {
        guard fleet.omittedCount == 0, !fleet.members.contains(where: \.readsExperts) else {
            return nil
        }
        let layer = max(1, about.layersByteCount / UInt64(about.layerCount))
        func offer(_ state: NodeState) -> UInt64 {
            UInt64(min(state.memoryMebibytes, 1 << 30)) << 20
        }
        // While its node is away, a client runs the layers that its computer stores.
        let isOwnAway =
            fleet.members.isEmpty
            || fleet.members.contains { fleet.isOwn($0) && $0.state?.isWorking != true }
        let storedCount = UInt64(own?.hasPiece.dropFirst().count { $0 } ?? 0)
        let standIn = isOwnAway ? min(storedCount, ownMemory / layer) : 0
        func missing(of layerCounts: [UInt64]) -> UInt64 {
            let room = layerCounts.reduce(standIn, +)
            return (max(room, UInt64(about.layerCount)) - room) * layer
        }
        // A node holds only whole layers.
        func fitting(on member: FleetSnapshot.Member) -> UInt64 {
            (member.state.map(offer) ?? 0) / layer
        }
        let lack = missing(of: fleet.members.map(fitting))
        if lack > 0, fleet.members.allSatisfy({ $0.state != nil }) {
            return .memory(missing: lack, absences: [])
        }
        let working = fleet.members.filter { $0.state?.isWorking == true }
        if case let lack = missing(of: working.map(fitting)), lack > 0 {
            let absent = fleet.members.filter { $0.state?.isWorking != true }
            return .memory(missing: lack, absences: absent.map { .init($0, in: fleet) })
        }
        let storable = working.map { min(fitting(on: $0), $0.room(for: about, layer: layer)) }
        if missing(of: storable) > 0,
            let (member, _) = zip(working, storable).first(where: { fitting(on: $0) > $1 })
        {
            return .disk(member.inventory.name, isFull: member.inventory.isWritable)
        }
        let pins = fleet.held.filter { fleet.pinned.contains($0.model) }
        let needed = pins.reduce(about.layersByteCount) { $0 + $1.layersByteCount }
        return !isPinned && !pins.isEmpty
            && needed > working.compactMap(\.state).map(offer).reduce(0, +)
            ? .pins(pins.map(\.name)) : nil
    }
}

extension FleetSnapshot.Member {
    /// False if only its name is known, from the member list.
    fileprivate var isHeardOf: Bool {
        state != nil || inventory.takenAt > 0 || !inventory.copies.isEmpty
    }

    /// How many layers of a model its disk has or can take, at most.
    fileprivate func room(for model: ModelCopy, layer layerByteCount: UInt64) -> UInt64 {
        guard inventory.takenAt > 0 else { return .max }
        let stored = inventory.copy(of: model.model)?.hasPiece.dropFirst().count { $0 } ?? 0
        guard inventory.isWritable else { return UInt64(stored) }
        // A node evicts other models' pieces when it needs their space.
        let evictable = inventory.copies.filter { $0.model != model.model && !$0.isImported }
            .reduce(0) { $0 + min($1.storedByteCount, 1 << 48) }
        let free = min(inventory.freeByteCount, 1 << 56) + evictable
        return UInt64(stored) + free / layerByteCount
    }
}
