import Identity
import MeshNode
import Pipelines
import Primitives
import Trust
import Wire

/// A hand-written snapshot of a mesh, for testing routing decisions without a node or a network.
/// Nodes are known by number, and node 0 makes the decisions.
struct MeshSketch {
    static let layerCount = 4
    let model = PieceModel(name: "tiny", layerCount: MeshSketch.layerCount)
    let now = Instant.origin + .seconds(100)
    var request: RoutedRequest
    var chain: [StageAssignment] = []
    var ownState = NodeState(id: MeshSketch.id(0), sequence: 1)
    var states: [Int: NodeState] = [:]
    var profiles: [Int: PeerProfile] = [:]
    var ads: [Ad] = []
    var open = OpenStages()
    var refused = RefusedLoads()
    var isOnInternet = false
    var trust = TrustSettings()
    var rivals: [Party] = []

    init() {
        request = RoutedRequest(
            RequestID(entry: Self.id(0), number: 1), model: model.digest,
            layerCount: Self.layerCount, hiddenSize: 1_024, positionLimit: 8, patience: .seconds(5),
            at: now)
    }

    static func keys(_ number: Int) -> NodeKeys { .seeded(UInt64(number), suite: .simulated) }
    static func id(_ number: Int) -> NodeID { keys(number).id }

    static func record(
        _ number: Int, at address: PeerAddress? = nil, flags: RecordFlags = [],
        reach: Reach? = Reach(), uplink: UplinkClaim? = nil
    ) -> NodeRecord {
        NodeRecord(
            keys: keys(number), sequence: 1, addresses: [address ?? publicAddress(number)],
            flags: flags, reach: reach, uplink: uplink)
    }

    static func publicAddress(_ number: Int) -> PeerAddress {
        PeerAddress(11, UInt8(number), 0, 1, port: 4_000)
    }

    static func stage(_ number: Int, _ layers: Range<Int>) -> StageAssignment {
        StageAssignment(
            record: record(number), layers: LayerRange(layers.lowerBound, layers.upperBound))
    }

    func holding(_ layers: Range<Int>) -> Holding {
        Holding(
            model: model.digest, layers: LayerRange(layers.lowerBound, layers.upperBound),
            layerCount: Self.layerCount, hasEnds: false)
    }

    /// Adds a gossip neighbor that holds some layers, at a measured distance.
    mutating func add(_ number: Int, holding layers: Range<Int>, milliseconds: Int = 1) {
        var state = NodeState(id: Self.id(number), sequence: 1)
        state.holdings = [holding(layers)]
        states[number] = state
        profiles[number] = PeerProfile(Self.id(number), record: Self.record(number))
        profiles[number]?.measuredRoundTrip = .milliseconds(milliseconds)
    }

    /// Adds the provider record of a node that holds some layers.
    mutating func advertise(_ number: Int, holding layers: Range<Int>) {
        let record = Self.record(number)
        ads.append(
            Ad(
                holding: holding(layers), sequence: 1, lifetimeSeconds: 600, record: record,
                keys: Self.keys(number)))
        profiles[number] = profiles[number] ?? PeerProfile(record.id, record: record)
    }

    /// Records that the request has lost a stage.
    mutating func lose(_ stage: StageAssignment, _ cause: LossCause) -> StageLoss {
        let loss = StageLoss(node: stage.node, layers: stage.layers, cause: cause)
        request.lost([loss], sequences: [1], hasOpened: true, at: now)
        return loss
    }

    var holders: ModelHolders {
        let peers = states.sorted { $0.key < $1.key }.map { number, state in
            SignedState(state, record: Self.record(number), keys: Self.keys(number))
        }
        return ModelHolders(
            of: model.digest, ownState: ownState, ownRecord: Self.record(0), peers: peers, ads: ads)
    }

    var planner: ChainPlanner {
        let own = PeerProfile(Self.id(0), record: Self.record(0))
        var origin = LinkTable.Origin(Self.record(0))
        origin.isOnInternet = isOnInternet
        return ChainPlanner(
            for: request, chain: chain, holders: holders, open: open, refused: refused,
            links: LinkTable(from: origin, to: profiles.values + [own], at: now),
            policy: TrustPolicy(own: Self.id(0), settings: trust, entropy: .zero), rivals: rivals,
            at: now)
    }
}
