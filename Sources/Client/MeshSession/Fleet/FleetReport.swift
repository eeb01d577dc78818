public import Circle
public import Identity
public import JSON
import Platform
import Presence
public import Primitives
public import Store
import Wire

/// The user's computers and all their models, as `bored status` and the web UI show them.
public struct FleetReport: Sendable {
    public let snapshot: FleetSnapshot
    /// The models by name, with the built-in one last.
    public let models: [FleetModel]
    /// The earlier versions and imports of those models that some computer still has, except
    /// those that the fleet's policy serves.
    public let earlier: [ModelCopy]
    public let lost: [LostModel]
    /// Nil if no node runs on this computer.
    public let localNode: RunningNode?

    /// What the computer that makes the report has by itself.
    public struct Client: Sendable {
        public var node: RunningNode?
        /// The models in its store, and those of them that are damaged.
        public var copies: [ModelCopy]
        public var damaged: [Digest] = []
        /// The memory in which it runs a whole model if no node does.
        public var memoryByteCount: UInt64

        public init(copies: [ModelCopy] = [], memoryByteCount: UInt64 = 0) {
            (self.copies, self.memoryByteCount) = (copies, memoryByteCount)
        }

        /// Reads a store.
        public init(_ store: ModelStore?, node: RunningNode? = nil, memoryByteCount: UInt64 = 0) {
            self.init(copies: store?.copies() ?? [], memoryByteCount: memoryByteCount)
            (self.node, damaged) = (node, store?.damagedModels() ?? [])
        }
    }

    public init(_ snapshot: FleetSnapshot = FleetSnapshot(), here: Client = Client()) {
        (self.snapshot, localNode) = (snapshot, here.node)
        var here = here
        // The node's word is final, and it may have seen thrashing that a new command has not.
        if here.memoryByteCount > 0, let node = here.node, node.hasLiveBudget,
            snapshot.list != nil || !snapshot.isPrivate,
            let state = snapshot.members.first(where: { $0.inventory.node == node.id })?.state
        {
            here.memoryByteCount = UInt64(min(state.memoryMebibytes, 1 << 30)) << 20
        }
        let own = here.copies
        let lost = snapshot.lostModels(own: own)
        self.lost = lost
        // A request that failed may have left a manifest, and nothing else.
        let stored = (own + snapshot.members.flatMap(\.inventory.copies)).filter {
            $0.hasPiece.contains(true)
        }
        let rank = { (copy: ModelCopy) in (copy.isBuiltIn ? 1 : 0, copy.name, copy.model) }
        earlier = (own + snapshot.members.flatMap(\.inventory.copies)).filter { copy in
            guard !snapshot.offered.contains(copy.model) else { return false }
            guard let latest = snapshot.records.first(where: { $0.name == copy.name }),
                stored.contains(where: { $0.model == latest.model })
            else { return copy.isSuperseded }
            var record = ModelRecord(of: copy.model, name: copy.name)
            record.source.name = copy.origin
            return copy.model != latest.model && (copy.isSuperseded || latest.updates(record))
        }
        var seen = Set(earlier.map(\.model))
        models = (stored + snapshot.held).filter { seen.insert($0.model).inserted }
            .sorted { rank($0) < rank($1) }
            .map { about in
                FleetModel(
                    about, in: snapshot, here: here,
                    loss: lost.first { $0.about.model == about.model })
            }
    }

    /// The models that a name or the beginning of a digest stands for.
    public func models(meantBy word: String) -> [FleetModel] {
        let found = ModelName.find(
            word, among: models, by: \.about.name, origin: \.origin,
            digest: \.about.model.description)
        return found.filter(\.isLatest) + found.filter { !$0.isLatest }
    }

    /// The error for a name that the fleet knows, but whose model can't run. Nil for any other.
    public func failure(of word: String) -> String? {
        guard let model = models(meantBy: word).first else {
            return lost.first { $0.about.name == word }.map {
                FleetModel.Obstacle.lost($0).failure(of: word)
            }
        }
        return model.obstacle?.failure(of: model.about.name)
    }

    /// The report as docs/reference/http-api.md describes it.
    public var json: JSONLine {
        var line = JSONLine()
        line.add("isPrivate", snapshot.isPrivate)
        line.add("omittedCount", snapshot.omittedCount)
        line.add("computers", snapshot.members.map(json))
        line.add("models", models.map(json))
        if snapshot.isRevoked { line.add("isRevoked", true) }
        if localNode?.isClosed == true { line.add("isClosed", true) }
        if let command = localNode?.closeCommand {
            line.add("isOpenByDefault", true)
            line.add("closeCommand", command)
        }
        guard let list = snapshot.list else { return line }
        if let pending = list.pending, !snapshot.isRevoked { line.add("pending", pending.json) }
        line.add("lostModels", lost.map(\.json))
        line.add("clients", list.current.filter { $0.node == nil }.map(json))
        line.add("codes", list.openCodes(at: SystemClock.wallSeconds()).map(json))
        return line
    }

    private func json(_ client: MemberList.Member) -> JSONLine {
        var line = JSONLine()
        line.add("id", client.id.description)
        line.add("name", client.label)
        if client.seenAt > 0 { line.add("lastSeen", Int(client.seenAt)) }
        addMembership(of: client, to: &line)
        return line
    }

    private func json(_ code: MemberList.Code) -> JSONLine {
        var line = JSONLine()
        line.add("id", code.id.description)
        line.add("name", code.label)
        line.add("expires", Int(code.expiresAt))
        return line
    }

    private func addMembership(of member: MemberList.Member, to line: inout JSONLine) {
        if member.joinedAt > 0 { line.add("joined", Int(member.joinedAt)) }
        line.add("canRevoke", member.id != snapshot.ownMember)
    }

    public func json(_ model: FleetModel) -> JSONLine {
        var line = JSONLine()
        line.add("name", model.about.name)
        line.add("digest", model.about.model.description)
        line.add("bytes", Int(model.about.byteCount))
        line.add("kind", "\(model.about.kind)")
        line.add("layers", model.about.layerCount)
        line.add("contextLength", Int(model.about.contextLength))
        line.add("acceptsImages", model.about.acceptsImages)
        line.add("state", model.state.rawValue)
        line.add("isPinned", model.isPinned)
        if let obstacle = model.obstacle {
            line.add("reason", obstacle.reason)
            line.add("remedy", obstacle.remedy)
            line.add("isFault", model.isFault)
        }
        line.add("isBuiltIn", model.about.isBuiltIn)
        line.add("computers", model.computers)
        line.add("wholeOn", model.wholeOn)
        if !model.origin.isEmpty { line.add("origin", model.origin) }
        return line
    }

    private func json(_ member: FleetSnapshot.Member) -> JSONLine {
        let (inventory, state) = (member.inventory, member.state)
        var line = JSONLine()
        line.add("id", inventory.node.description)
        line.add("name", inventory.name)
        line.add("isLocal", inventory.node == localNode?.id)
        line.add("state", member.condition)
        if let reason = member.reason { line.add("reason", reason) }
        if state == nil, inventory.seenAt > 0 { line.add("lastSeen", Int(inventory.seenAt)) }
        if let version = member.version { line.add("version", version) }
        line.add("memoryBytes", member.memoryByteCount)
        line.add("memoryUsedBytes", member.usedByteCount)
        if inventory.takenAt > 0 {
            line.add("diskFreeBytes", Int(inventory.freeByteCount))
            line.add("storeBytes", inventory.copies.reduce(0) { $0 + Int($1.storedByteCount) })
        }
        if let problem = member.problem { line.add("problem", problem) }
        line.add(
            "canPause", state != nil && (inventory.isPausable || inventory.node == localNode?.id))
        if let listed = member.listed {
            addMembership(of: listed, to: &line)
            line.add("onlyModels", snapshot.models(onlyOn: [inventory.node]).map(\.about.name))
        }
        addModels(of: member, to: &line)
        return line
    }

    private func addModels(of member: FleetSnapshot.Member, to line: inout JSONLine) {
        let loaded = member.loaded
        if let (copy, layers, _) = loaded.first, !copy.isBuiltIn, copy.layerMicroseconds > 0 {
            line.add("tokensPerSecond", 1e6 / Double(copy.layerMicroseconds) / Double(layers.count))
        }
        line.add(
            "models",
            loaded.map { copy, layers, claim in
                var object = JSONLine()
                object.add("name", copy.name)
                object.add("layers", [layers.lower, layers.upper])
                object.add("layerCount", copy.layerCount)
                if let claim { object.add("claim", "\(claim)") }
                return object
            })
        line.add(
            "downloads",
            member.downloads.map { copy in
                var object = JSONLine()
                object.add("model", copy.name)
                object.add("bytes", Int(copy.fetchedByteCount))
                object.add("totalBytes", Int(copy.wantedByteCount))
                return object
            })
    }
}

extension MemberList.Pending {
    public var json: JSONLine {
        var line = JSONLine()
        line.add("removals", removals)
        line.add("computers", computers)
        return line
    }
}

extension FleetSnapshot.Member {
    /// One word for whether the computer serves its fleet now.
    public var condition: String {
        guard let state else { return "offline" }
        guard state.isWorking else { return state.presence == .paused ? "paused" : "busy" }
        return state.activeRequestCount > 0 ? "working" : "ready"
    }

    public var reason: String? { state?.presence.reason }
    public var memoryByteCount: Int { min(state?.memoryMebibytes ?? 0, 1 << 30) << 20 }
    public var usedByteCount: Int { min(state?.memoryUsedMebibytes ?? 0, 1 << 30) << 20 }
    public var downloads: [ModelCopy] {
        inventory.copies.filter { $0.wantedByteCount > 0 && state != nil }
    }

    /// The layers in the computer's memory, the largest model's first.
    public var loaded: [(copy: ModelCopy, layers: LayerRange, claim: ClaimReason?)] {
        (state?.holdings ?? []).filter { !$0.layers.isEmpty }.compactMap { holding in
            let claim = ranges.first { $0.model == holding.model }?.reason
            return inventory.copy(of: holding.model).map {
                (copy: $0, layers: holding.layers, claim: claim)
            }
        }.sorted { $0.copy.byteCount > $1.copy.byteCount }
    }

    public var problem: String? {
        guard state != nil else { return nil }
        return !inventory.isWritable
            ? "Its model store can't be written." : isDiskFull ? "Its disk is full." : nil
    }

    public var isDiskFull: Bool {
        inventory.takenAt > 0 && inventory.freeByteCount < Limits.fullDiskByteCount
    }
}

extension Limits {
    /// The free space below which a disk has no room for a layer of most models.
    fileprivate static let fullDiskByteCount: UInt64 = 64 << 20
}

extension Presence {
    /// Why a computer is busy, in words that also suit another computer than the reader's.
    var reason: String? {
        switch self {
        case .idle, .paused, .leaving: nil
        case .userActive, .foreignLoad: "in use"
        case .batteryLow: "battery low"
        case .notCharging: "on battery"
        case .tooWarm: "too warm"
        case .meteredLine: "on a metered connection"
        case .dataBudgetSpent: "daily data limit reached"
        case .outsideHours: "outside its hours"
        case .vehicleMoving: "moving"
        }
    }
}
