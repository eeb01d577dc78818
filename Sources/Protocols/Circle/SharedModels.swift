public import Primitives

/// The latest decision to pin a model for a whole circle, or to release it.
public struct ModelPin: Hashable, Sendable {
    public var model: Digest
    /// A logical clock: each decision gets a number above all that its author knows.
    public var version: UInt64
    public var isPinned: Bool

    public init(model: Digest, version: UInt64, isPinned: Bool) {
        (self.model, self.version, self.isPinned) = (model, version, isPinned)
    }

    /// Orders decisions the same way on every node. Of two concurrent ones, the pin wins.
    fileprivate func isLater(than other: ModelPin) -> Bool {
        (version, isPinned ? 1 : 0, model) > (other.version, other.isPinned ? 1 : 0, other.model)
    }

    static func write(_ pins: [ModelPin], into writer: inout ByteWriter) {
        writer.writeVarint(pins.count)
        for pin in pins {
            writer.write(pin.model)
            writer.writeVarint(pin.version)
            writer.write(UInt8(pin.isPinned ? 1 : 0))
        }
    }

    static func read(from reader: inout ByteReader) throws(WireError) -> [ModelPin] {
        var pins: [ModelPin] = []
        for _ in 0..<(try reader.readCount(limit: Limits.circlePinCount)) {
            let (model, version) = (try reader.read32(Digest.self), try reader.readVarint())
            guard version < 1 << 62 else { throw .overLimit }
            pins.append(
                ModelPin(model: model, version: version, isPinned: try reader.readUInt8() == 1))
        }
        return pins
    }
}

/// The models that a node has because its circle asked for them. It is saved across restarts.
public struct SharedModels: Hashable, Sendable {
    /// A model that a node has on behalf of its circle.
    public struct Entry: Hashable, Sendable {
        public var model: Digest
        /// Whether the node runs layers of the model. If not, it only offers the pieces on its
        /// disk.
        public var isServed: Bool

        public init(model: Digest, isServed: Bool) {
            (self.model, self.isServed) = (model, isServed)
        }
    }

    /// The layers of one model that a household's layout assigns to this node.
    public struct Share: Hashable, Sendable {
        public var model: Digest
        public var layers: LayerRange
    }

    /// The circle's decisions to pin or release models, latest first. All members converge on the
    /// same list.
    public private(set) var pins: [ModelPin] = []
    /// The models that this node was asked for or has run, most recent first. One that is only
    /// offered never displaces one that is served.
    private var recent: [Entry] = []
    public private(set) var shares: [Share] = []

    /// Identifies the swarm and circle that the list belongs to, so that no other inherits it.
    public let circle: Digest

    public init(circle: Digest = Digest(.zero)) { self.circle = circle }

    /// The models that the node should have, most important first: the pinned ones, then the most
    /// recently requested.
    public var entries: [Entry] {
        pins.filter(\.isPinned).map { Entry(model: $0.model, isServed: true) }
            + recent.filter { !isPinned($0.model) }
    }

    public func isPinned(_ model: Digest) -> Bool {
        pins.contains { $0.model == model && $0.isPinned }
    }

    public func share(of model: Digest) -> LayerRange? {
        shares.first { $0.model == model }?.layers
    }

    package mutating func setShare(_ layers: LayerRange?, of model: Digest) {
        shares.removeAll { $0.model == model }
        if let layers { shares.append(Share(model: model, layers: layers)) }
        dropUnservedShares()
    }

    private mutating func dropUnservedShares() {
        let served = entries.filter(\.isServed).map(\.model)
        shares.removeAll { !served.contains($0.model) }
    }

    /// Records that a member of the circle wants this node to serve a model, or only to offer it.
    public mutating func request(_ model: Digest, isServed: Bool) {
        let wasServed = recent.contains { $0.model == model && $0.isServed }
        let entry = Entry(model: model, isServed: isServed || wasServed)
        let all = [entry] + recent.filter { $0.model != model }
        recent = Array(
            (all.filter(\.isServed) + all.filter { !$0.isServed }).prefix(Limits.modelsPerNode))
    }

    /// Withdraws the circle's requests to serve a model, but not a pin. The model's pieces stay on
    /// offer, because they may be the only copy.
    mutating func stopServing(_ model: Digest) {
        forget(model)
        request(model, isServed: false)
    }

    mutating func forget(_ model: Digest) {
        recent.removeAll { $0.model == model }
        dropUnservedShares()
    }

    /// Adopts the decisions that are later than the known ones, and returns them.
    public mutating func merge(_ others: [ModelPin]) -> [ModelPin] {
        let before = pins
        for pin in others where pins.allSatisfy({ $0.model != pin.model || pin.isLater(than: $0) })
        {
            pins = pins.filter { $0.model != pin.model } + [pin]
        }
        pins = Array(pins.sorted { $0.isLater(than: $1) }.prefix(Limits.circlePinCount))
        let adopted = pins.filter { !before.contains($0) }
        for pin in adopted where !pin.isPinned {
            // The pieces of a released model stay available, because they may be the only copy.
            if before.contains(where: { $0.model == pin.model && $0.isPinned }) {
                request(pin.model, isServed: false)
            }
            for index in recent.indices where recent[index].model == pin.model {
                recent[index].isServed = false
            }
        }
        dropUnservedShares()
        return adopted
    }

    /// A new decision about a model that overrides all known ones.
    public func decision(about model: Digest, isPinned: Bool) -> ModelPin {
        ModelPin(model: model, version: (pins.first?.version ?? 0) + 1, isPinned: isPinned)
    }

    // MARK: storage

    private static let format: UInt8 = 1

    public var encoded: [UInt8] {
        var writer = ByteWriter()
        writer.write(Self.format)
        writer.write(circle)
        ModelPin.write(pins, into: &writer)
        writer.writeVarint(recent.count)
        for entry in recent {
            writer.write(entry.model)
            writer.write(UInt8(entry.isServed ? 1 : 0))
        }
        for share in shares {
            writer.write(share.model)
            writer.writeLayers(share.layers)
        }
        return writer.bytes
    }

    public init(decoding bytes: [UInt8]) throws(WireError) {
        var reader = ByteReader(bytes)
        guard try reader.readUInt8() == Self.format else { throw .invalid }
        circle = try reader.read32(Digest.self)
        pins = try ModelPin.read(from: &reader)
        for _ in 0..<(try reader.readCount(limit: Limits.modelsPerNode)) {
            let model = try reader.read32(Digest.self)
            recent.append(Entry(model: model, isServed: try reader.readUInt8() == 1))
        }
        while !reader.isAtEnd {
            let model = try reader.read32(Digest.self)
            shares.append(Share(model: model, layers: try reader.readLayers()))
        }
    }
}
