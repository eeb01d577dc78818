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

    /// Why a model can't run.
    public enum Obstacle: Hashable, Sendable {
        /// Some pieces are only on these computers, which are offline.
        case storedOffline([String], isOneEnough: Bool)
        case incomplete
        /// Some pieces went with a computer that is out of the fleet.
        case lost(LostModel)
        /// This computer has only some pieces, and no node could be asked about the rest.
        case unknown
        /// The available computers lack this many bytes. The clauses say which others are away.
        case memory(missing: UInt64, absences: [String])
        /// These pinned models take the memory.
        case pins([String])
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
    public private(set) var state = State.notLoaded
    public private(set) var obstacle: Obstacle?
    /// The computers that a request for it wakes. With these, it has no obstacle.
    public private(set) var sleepers: Sleepers?
    /// Whether the user has brought it here, and not just used or served a stranger's model.
    private let isOwn: Bool

    /// False if the model can run, only waits for a choice of the user's, or is a leftover.
    public var isFault: Bool {
        switch obstacle {
        case .storedOffline, .memory, .lost: true
        case .incomplete: isOwn || isPinned
        case .unknown, .pins, nil: false
        }
    }

    /// - Parameter own: The copy in the client's store, which runs there if it is whole and fits.
    init(
        _ about: ModelCopy, in fleet: FleetSnapshot, own: ModelCopy?, ownMemoryByteCount: UInt64,
        loss: LostModel?
    ) {
        let model = about.model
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
        let runsHere = own?.isWhole == true && about.layersByteCount <= ownMemoryByteCount
        obstacle = missingPieces(in: fleet, own: own)
        // Strangers may hold what the user's computers lack.
        if isHeld, obstacle == .incomplete || obstacle == .unknown { obstacle = nil }
        if obstacle == .incomplete, let loss { obstacle = .lost(loss) }
        if about.kind == .chat, !isHeld, !runsHere {
            obstacle = obstacle ?? missingMemory(in: fleet)
        }
        sleepers = Sleepers(removing: obstacle, in: fleet) {
            Self(about, in: $0, own: own, ownMemoryByteCount: ownMemoryByteCount, loss: loss)
                .obstacle == nil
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
        guard !fleet.members.isEmpty else { return .unknown }
        let holders = fleet.members.filter { !missing.isDisjoint(with: indices(on: $0)) }
        guard missing.isSubset(of: holders.flatMap(indices(on:))) else { return .incomplete }
        let sufficient = holders.filter { missing.isSubset(of: indices(on: $0)) }
        let names = (sufficient.isEmpty ? holders : sufficient).map(\.inventory.name)
        return .storedOffline(names, isOneEnough: !sufficient.isEmpty)
    }

    private func missingMemory(in fleet: FleetSnapshot) -> Obstacle? {
        guard fleet.omittedCount == 0, !fleet.members.contains(where: \.readsExperts) else {
            return nil
        }
        let layer = max(1, about.layersByteCount / UInt64(about.layerCount))
        func offer(_ state: NodeState) -> UInt64 {
            UInt64(min(state.memoryMebibytes, 1 << 30)) << 20
        }
        func missing(on states: [NodeState]) -> UInt64 {
            // A node holds only whole layers.
            let room = states.reduce(0) { $0 + offer($1) / layer }
            return (max(room, UInt64(about.layerCount)) - room) * layer
        }
        let online = fleet.members.compactMap(\.state)
        let working = online.filter(\.isWorking)
        if online.count == fleet.members.count, missing(on: online) > 0 {
            return .memory(missing: missing(on: online), absences: [])
        }
        guard missing(on: working) == 0 else {
            let absences = fleet.members.filter { $0.state?.isWorking != true }
                .map { "\($0.inventory.name) is \($0.condition)" }
            return .memory(missing: missing(on: working), absences: absences)
        }
        let pins = fleet.held.filter { fleet.pinned.contains($0.model) }
        let needed = pins.reduce(about.layersByteCount) { $0 + $1.layersByteCount }
        return !isPinned && !pins.isEmpty && needed > working.map(offer).reduce(0, +)
            ? .pins(pins.map(\.name)) : nil
    }
}

extension FleetModel.Obstacle {
    /// Whether no computer of the fleet has the missing pieces, so that waiting is of no use.
    public var isLasting: Bool {
        switch self {
        case .incomplete, .lost: true
        case .storedOffline, .unknown, .memory, .pins: false
        }
    }

    /// A clause that follows the model's name or state.
    public var reason: String {
        switch self {
        case .storedOffline(let names, _):
            "stored on \(names.joined(separator: " and ")), which "
                + "\(names.count == 1 ? "is" : "are") offline"
        case .unknown: "only part of it is here, and none of your nodes responds"
        case .incomplete: "parts of it are on none of your computers"
        case .lost(let model): "parts of it went with \(model.computer)"
        case .memory(let missing, let absences):
            (absences.prefix(3) + ["needs \(sizeText(Int(missing))) more memory"]).joined(
                separator: "; ")
        case .pins(let names): "the memory is pinned for \(names.joined(separator: " and "))"
        }
    }

    public var remedy: String {
        switch self {
        case .storedOffline(let names, let isOneEnough):
            "Turn on \(names.joined(separator: isOneEnough ? " or " : " and "))."
        case .unknown: "It needs the computers that have the rest."
        case .incomplete: "Repeat the pull or import where it was made, or delete it with bored rm."
        case .lost(let model): model.remedy
        case .memory(_, let absences) where !absences.isEmpty:
            "Turn on or resume \(absences.count == 1 ? "that computer" : "those computers")."
        case .memory:
            "Add a computer with bored invite, close other programs, or offer more with "
                + "\(Installation.command(setting: "--memory SIZE"))."
        case .pins(let names): "Free it with bored stop \(names[0])."
        }
    }
}
