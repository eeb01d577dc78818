public import Circle
public import Identity
public import MeshNode
public import Platform
import Presence
public import Primitives
import Runtime
import Store
public import Wire

/// What a client's node has learned of the user's computers, as plain values.
public struct FleetSnapshot: Sendable {
    /// One node of the user's circle.
    public struct Member: Sendable {
        /// The node's store. For a release that reports none, it is inferred from `state`.
        public var inventory: Inventory
        /// Nil if the node is offline.
        public var state: NodeState?
        public var version: String?
        /// Whether the node may hold more than its memory, by reading experts from disk.
        public var readsExperts = false
        /// Why it has its layers loaded. Earlier releases don't say.
        public var ranges: [LoadedRange] = []
        /// Its entry on a household's member list.
        public var listed: MemberList.Member?

        public init(_ inventory: Inventory, state: NodeState?) {
            (self.inventory, self.state) = (inventory, state)
        }
    }

    public var isPrivate = false
    /// Nil outside a household's fleet, and if this computer is out of it.
    public var list: MemberList?
    /// The member as which this client has joined.
    public var ownMember: NodeID?
    public var members: [Member] = []
    /// Whether this computer was revoked from its household.
    public var isRevoked = false
    /// Whether the household has no other computer to look for.
    public var isLastMember = false
    /// What the household's former members stored, as far as that may be lost.
    public var departed: [Inventory] = []
    /// The number of further members, in a fleet that is too large to list.
    public var omittedCount = 0
    public var pinned: [Digest] = []
    /// For each name, the record that decides what it means.
    public var records: [ModelRecord] = []
    /// The models that the fleet's policy serves, even if their names have later versions.
    public var offered: [Digest] = []
    /// The models whose layers all have an available holder, in the circle or not.
    public var held: [ModelCopy] = []
    /// The memory in which this client runs layers by itself.
    public var clientMemoryByteCount: UInt64 = 0

    public init() {}

    public init(_ node: borrowing Node, at now: Instant) {
        let (inventories, names) = (node.inventories, node.names)
        // A revoked computer's state lingers, but only its own users can still use it.
        let localID = node.ownCertificate.flatMap { node.memberList?.member($0.member)?.node }
        let states = node.knownStates.filter {
            $0.state.presence != .leaving && !node.isSilent($0.state.id, at: now)
                && ($0.state.id == localID || node.memberList?.hasDeparted($0.state.id) != true)
        }.map { $0.adding(node.ownerLayers(on: $0.state.id)) }
        ownMember = node.ownCertificate?.member
        clientMemoryByteCount = node.ownLayersBudget
        (records, offered) = (node.heardRecords.decisive, node.policyModels)
        list = node.admission?.isMember(node.id) == true ? node.memberList : nil
        isRevoked = ownMember.flatMap { node.memberList?.member($0) }?.isRevoked == true
        isLastMember =
            node.admission?.members?.current.count == 1 && node.admission?.isNewcomer == false
        departed = list == nil ? [] : node.departedInventories
        for id in node.circleMembers.map(\.id) where names[id] != nil {
            let signed = states.first { $0.state.id == id }
            var inventory = inventories.first { $0.node == id } ?? Inventory(of: id)
            inventory.name = names.label(of: id)
            if inventory.takenAt == 0 {
                inventory.copies =
                    signed?.state.holdings.compactMap { Self.copy(of: $0, node) } ?? []
            }
            if inventory.wakeTarget?.isOnLocalNetwork == false { inventory.wakeTarget = nil }
            var member = Member(inventory, state: signed?.state)
            member.ranges = node.loadedRanges(on: id)
            member.listed = list?.entry(ofNode: id)
            member.inventory.seenAt = max(inventory.seenAt, member.listed?.seenAt ?? 0)
            member.version = signed?.record.software?.description
            member.readsExperts = signed?.record.capabilities.contains(.readsExperts) == true
            members.append(member)
        }
        members.sort {
            ($0.inventory.takenAt, $0.inventory.node) > ($1.inventory.takenAt, $1.inventory.node)
        }
        omittedCount = max(0, members.count - Limits.inventoryNodeCount)
        members.removeLast(omittedCount)
        members.sort { $0.inventory.name < $1.inventory.name }
        (isPrivate, pinned) = (node.isInFleet, node.pins.filter(\.isPinned).map(\.model))
        let serving = states.map { node.ownerLayers(on: $0.state.id).isEmpty ? $0 : $0.asIdle }
        held = HealthReport(node, states: serving).models.filter(\.isHeld).compactMap { line in
            node.manifest(line.digest).map {
                ModelCopy($0.manifest, isComplete: $0.manifest.pieces.map { _ in false })
            } ?? inventories.compactMap { $0.copy(of: line.digest) }.first
        }
    }

    /// Whether a member of a household is this computer.
    func isOwn(_ member: Member) -> Bool { member.listed.map { $0.id == ownMember } ?? false }

    private static func copy(of holding: Holding, _ node: borrowing Node) -> ModelCopy? {
        guard let manifest = node.manifest(holding.model)?.manifest else { return nil }
        let isComplete = manifest.pieces.indices.map { index in
            holding.hasAllPieces
                || (index == 0 ? holding.hasEnds : holding.layers.contains(index - 1))
        }
        return ModelCopy(manifest, isComplete: isComplete)
    }

    /// How far each computer is with downloading its layers of a model, such as `laptop 40% of
    /// 1.2 GiB`. Nil if none is downloading.
    public func progress(of model: Digest) -> String? {
        let parts = members.compactMap { member -> String? in
            guard member.state != nil, let copy = member.inventory.copy(of: model),
                copy.wantedByteCount > 0
            else { return nil }
            let percent = copy.fetchedByteCount * 100 / copy.wantedByteCount
            return "\(member.inventory.name) \(percent)% of \(sizeText(Int(copy.wantedByteCount)))"
        }
        return parts.isEmpty ? nil : parts.joined(separator: ", ")
    }
}

extension MeshSession {
    /// Asks the user's computers what they store, once `health` has found them.
    public mutating func takeStock() throws(SystemError) -> FleetSnapshot {
        // Asking again reaches the nodes that have become known meanwhile.
        for _ in 0..<6 {
            loop.with { node, now, outbox in node.askInventories(at: now, into: &outbox) }
            let isDone = try wait(atMost: .seconds(1), checkingEvery: .milliseconds(100)) {
                !$0.awaitsInventories(at: SystemClock.now())
            }
            if isDone { break }
        }
        return FleetSnapshot(loop.node, at: SystemClock.now())
    }
}
