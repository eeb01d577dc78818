public import Identity
public import Primitives

/// Whether a node is currently available to work for others, and if not, why. The reasons follow
/// BOINC's, and the raw values go on the wire.
public enum Presence: UInt8, Sendable, CaseIterable {
    case idle = 0
    /// The node accepts no work from others because someone is using its computer.
    case userActive = 1
    /// The node accepts no work from others because its owner paused it.
    case paused = 2
    /// The node accepts no work from others because its process is about to exit.
    case leaving = 3
    /// The node accepts no work from others because other processes are keeping the CPU busy.
    case foreignLoad = 4
    case batteryLow = 5
    case notCharging = 6
    case tooWarm = 7
    case meteredLine = 8
    case dataBudgetSpent = 9
    case outsideHours = 10
    case vehicleMoving = 11

    /// The name of a node's availability state, such as `idle` or `battery low`, as shown to users
    /// and in machine-readable output.
    public var word: String {
        switch self {
        case .idle: "idle"
        case .userActive: "user active"
        case .paused: "paused"
        case .leaving: "leaving"
        case .foreignLoad: "foreign load"
        case .batteryLow: "battery low"
        case .notCharging: "not charging"
        case .tooWarm: "too warm"
        case .meteredLine: "metered line"
        case .dataBudgetSpent: "data budget spent"
        case .outsideHours: "outside hours"
        case .vehicleMoving: "vehicle moving"
        }
    }
}

/// A range of one model's layers that a node has loaded.
public struct Holding: Hashable, Sendable {
    public var model: Digest
    public var layers: LayerRange
    /// The model's total number of layers, so that an observer can tell which are missing.
    public var layerCount: Int
    /// Whether peers can also fetch the model's embedding and output head from a node that holds
    /// some of its layers.
    public var hasEnds: Bool
    /// Whether every piece of the model is on the node's disk, loaded or not.
    public var hasAllPieces: Bool

    public init(
        model: Digest, layers: LayerRange, layerCount: Int, hasEnds: Bool,
        hasAllPieces: Bool = false
    ) {
        self.model = model
        self.layers = layers
        self.layerCount = layerCount
        self.hasEnds = hasEnds
        self.hasAllPieces = hasAllPieces
    }
}

/// A Vivaldi network coordinate with height (Dabek 2004), in units of 10 microseconds of round-trip
/// time.
public struct Coordinate: Hashable, Sendable {
    public var axes: [Int16]
    public var height: UInt16
    /// The estimated error of a Vivaldi network coordinate. 255 means that the coordinate is
    /// unknown.
    public var error: UInt8

    public static let axisCount = 4
    public static let unknown = Coordinate(
        axes: Array(repeating: 0, count: axisCount), height: 0, error: 255)

    public init(axes: [Int16], height: UInt16, error: UInt8) {
        precondition(axes.count == Self.axisCount)
        self.axes = axes
        self.height = height
        self.error = error
    }
}

/// The state that a node signs and gossips to its neighborhood. A higher sequence number replaces a
/// lower one.
public struct NodeState: Hashable, Sendable {
    public var id: NodeID
    /// The sequence number of a node's gossiped state, which increases with every change. After a
    /// restart, a node continues above its previous number.
    public var sequence: UInt64
    public var presence: Presence
    /// The number of requests that the node is serving.
    public var activeRequestCount: Int
    /// The memory that a node offers for model weights, and how much of it is in use, in MiB.
    public var memoryMebibytes: Int
    public var memoryUsedMebibytes: Int
    /// A node's measured time to run one layer for one token, in microseconds, or 0 if it has not
    /// been measured.
    public var layerMicroseconds: Int
    public var coordinate: Coordinate
    public var holdings: [Holding]
    /// Layers that the node has claimed and is still fetching or loading. An empty range means that
    /// the node is about to drop its layers of that model.
    public var pending: [Holding]
    /// For each layer range that a node holds, the recent mean number of concurrent requests, in
    /// tenths. Missing trailing values are 0.
    public var demands: [Int]

    public init(id: NodeID, sequence: UInt64) {
        self.id = id
        self.sequence = sequence
        presence = .idle
        activeRequestCount = 0
        memoryMebibytes = 0
        memoryUsedMebibytes = 0
        layerMicroseconds = 0
        coordinate = .unknown
        holdings = []
        pending = []
        demands = []
    }

    public func holding(of model: Digest) -> Holding? { holdings.first { $0.model == model } }
}

/// A node's announced state together with its node record and signature, the form in which gossip
/// forwards the state for two hops.
public struct SignedState: Hashable, Sendable {
    public let record: NodeRecord
    public private(set) var state: NodeState
    /// A node's gossiped state and its signature in wire format, without the accompanying node
    /// record.
    public let encoded: [UInt8]

    public init(_ state: NodeState, record: NodeRecord, keys: NodeKeys) {
        precondition(state.id == keys.id && record.id == keys.id)
        precondition(state.holdings.count <= Limits.modelsPerNode)
        precondition(state.pending.count <= Limits.modelsPerNode)
        precondition(state.demands.count <= state.holdings.count)
        var writer = ByteWriter(reserving: 256)
        encode(state, into: &writer)
        writer.write(keys.sign(writer.bytes).bytes)
        self.record = record
        self.state = state
        encoded = writer.bytes
    }

    /// Decodes a node record and that node's gossiped state, without verifying their signatures.
    public init(from reader: inout ByteReader) throws(WireError) {
        record = try reader.readRecord()
        let bytes = try reader.readBlob(limit: Limits.stateByteCount)
        guard bytes.count > 64 else { throw .truncated }
        var inner = ByteReader(Array(bytes.dropLast(64)))
        state = try decodeState(&inner)
        try inner.finish()
        guard state.id == record.id else { throw .invalid }
        encoded = bytes
    }

    public func write(into writer: inout ByteWriter) {
        writer.write(record)
        writer.writeBlob(encoded)
    }

    /// A copy in which the node counts as idle, for a reader that it serves anyway. The signed
    /// bytes are unchanged.
    public var asIdle: SignedState {
        var copy = self
        copy.state.presence = .idle
        return copy
    }

    /// A copy that also lists layers which the node has loaded for its owner alone.
    public func adding(_ holdings: [Holding]) -> SignedState {
        var copy = self
        for holding in holdings {
            if let index = state.holdings.firstIndex(where: { $0.model == holding.model }) {
                copy.state.holdings[index].layers = holding.layers
            } else {
                copy.state.holdings.append(holding)
            }
        }
        return copy
    }

    /// Whether a gossiped state was signed with the key in the accompanying node record. The record
    /// itself is verified separately, once.
    public func isAuthentic(suite: CryptoSuite) -> Bool {
        suite.verify(
            Signature(Array(encoded.suffix(64))), of: Array(encoded.dropLast(64)),
            by: record.signingKey)
    }
}

private func encode(_ state: NodeState, into writer: inout ByteWriter) {
    writer.write(state.id)
    writer.write(state.sequence)
    writer.write(state.presence.rawValue)
    writer.writeVarint(state.activeRequestCount)
    writer.writeVarint(state.memoryMebibytes)
    writer.writeVarint(state.memoryUsedMebibytes)
    writer.writeVarint(state.layerMicroseconds)
    for axis in state.coordinate.axes { writer.write(UInt16(bitPattern: axis)) }
    writer.write(state.coordinate.height)
    writer.write(state.coordinate.error)
    for list in [state.holdings, state.pending] {
        writer.writeVarint(list.count)
        for holding in list { holding.write(into: &writer) }
    }
    for index in state.holdings.indices {
        writer.writeVarint(index < state.demands.count ? state.demands[index] : 0)
    }
}

private func decodeState(_ reader: inout ByteReader) throws(WireError) -> NodeState {
    var state = NodeState(id: try reader.read32(NodeID.self), sequence: try reader.readUInt64())
    guard let presence = Presence(rawValue: try reader.readUInt8()) else { throw .invalid }
    state.presence = presence
    state.activeRequestCount = try reader.readCount(limit: 1 << 20)
    state.memoryMebibytes = try reader.readCount(limit: 1 << 30)
    state.memoryUsedMebibytes = try reader.readCount(limit: 1 << 30)
    state.layerMicroseconds = try reader.readCount(limit: 1 << 40)
    var axes: [Int16] = []
    for _ in 0..<Coordinate.axisCount { axes.append(Int16(bitPattern: try reader.readUInt16())) }
    let height = try reader.readUInt16()
    state.coordinate = Coordinate(axes: axes, height: height, error: try reader.readUInt8())
    state.holdings = try readHoldings(&reader)
    state.pending = try readHoldings(&reader)
    for _ in state.holdings {
        state.demands.append(try reader.readCount(limit: Limits.demandTenths))
    }
    return state
}

private func readHoldings(_ reader: inout ByteReader) throws(WireError) -> [Holding] {
    var holdings: [Holding] = []
    for _ in 0..<(try reader.readCount(limit: Limits.modelsPerNode)) {
        holdings.append(try Holding(from: &reader))
    }
    return holdings
}

extension Holding {
    public init(from reader: inout ByteReader) throws(WireError) {
        let model = try reader.read32(Digest.self)
        let lower = try reader.readCount(limit: Limits.layerCount)
        let upper = try reader.readCount(limit: Limits.layerCount)
        let layerCount = try reader.readCount(limit: Limits.layerCount)
        let disk = try reader.readUInt8()
        guard lower <= upper, upper <= layerCount, disk <= 3 else { throw .invalid }
        self.init(
            model: model, layers: LayerRange(lower, upper), layerCount: layerCount,
            hasEnds: disk & 1 != 0, hasAllPieces: disk & 2 != 0)
    }

    public func write(into writer: inout ByteWriter) {
        writer.write(model)
        writer.writeVarint(layers.lower)
        writer.writeVarint(layers.upper)
        writer.writeVarint(layerCount)
        writer.write(UInt8((hasEnds ? 1 : 0) | (hasAllPieces ? 2 : 0)))
    }
}
