import Identity
import MeshNode
import Pipelines
import Primitives
import TestNetwork
import Testing

/// Tests the router's decisions directly, without a node or a network.
@Suite struct RequestRouterTests {
    private let peers = (0..<3).map { SeededIdentity(UInt64($0), at: .numbered($0)).id }
    private let missing = [LayerRange(0, 2)]
    private var router = RequestRouter(runsOwnLayers: true, outagePatience: .seconds(40))
    private var random = SeededRandom(seed: 1)
    private var stall = RequestRouter.Stall()
    private var id: RequestID { RequestID(entry: peers[0], number: 1) }

    /// Adds one request with a timeout of five seconds.
    init() {
        let request = RoutedRequest(
            id, model: Digest(.zero), layerCount: 4, hiddenSize: 1, positionLimit: 8,
            patience: .seconds(5), at: .origin)
        router.add(request, loadsHere: true, at: .origin)
    }

    private mutating func wait(atSecond second: Int) -> [RouterEvent] {
        router.wait(for: missing, in: id, stall, random: &random, at: .origin + .seconds(second))
    }

    private mutating func loseStage(_ cause: LossCause) {
        router.stagesChosen(for: id)
        let loss = StageLoss(node: peers[1], layers: missing[0], cause: cause)
        router.stagesLost([loss], sequences: [1], in: id, hasOpened: stall.hasOpened, at: .origin)
    }

    @Test mutating func `a request searches, reports its wait once, and times out`() {
        let events = [0, 0, 2, 3, 5].map { wait(atSecond: $0) }
        let expected: [[RouterEvent]] = [
            [.recruitHolders, .searchHolders], [.recruitHolders],
            [.reportWaiting, .recruitHolders, .searchHolders], [.recruitHolders, .searchHolders],
            [.giveUp],
        ]
        #expect(events == expected)
    }

    @Test mutating func `a silent stage extends the timeout`() {
        (stall.hasOpened, stall.hasSilentStages) = (true, true)
        loseStage(.silent)
        let (before, after) = (wait(atSecond: 39), wait(atSecond: 40))
        #expect(!before.contains(.giveUp) && after == [.giveUp])
    }

    @Test mutating func `a queued request keeps its KV caches briefly, then releases its seats`() {
        (stall.hasOpened, stall.areHoldersBusy) = (true, true)
        loseStage(.refused(.busy))
        let (early, late) = (wait(atSecond: 0), wait(atSecond: 2))
        #expect(early.isEmpty && late == [.releaseSeats, .reportWaiting])
    }

    @Test mutating func `a request that turns from recruiting to queueing leaves no timer due`() {
        loseStage(.refused(.busy))
        _ = wait(atSecond: 0)
        _ = router.recruit([peers[2]], for: missing, in: id)
        stall.areHoldersBusy = true
        _ = wait(atSecond: 0)
        #expect(router.nextDeadline > .origin)
    }

    @Test mutating func `local layers are loaded once, after peers have had a chance`() {
        #expect(router[id]?.ownLayersAt == .origin + .milliseconds(600))
        router.follow(.load(missing[0]), for: id, at: .origin + .seconds(1))
        #expect(router[id]?.ownLayersAt == .never)
    }

    @Test mutating func `peers get their chance from when a slow client has reached them`() {
        router.joiningProgressed(at: .origin + .seconds(1))
        #expect(router[id]?.ownLayersAt == .origin + .milliseconds(1_600))
        router.follow(.pass, for: id, at: .origin + .seconds(2))
        router.joiningProgressed(at: .origin + .seconds(3))
        #expect(router[id]?.ownLayersAt == .never)
    }

    @Test mutating func `no node is recruited twice`() {
        let candidates = Array(peers[1...])
        let rounds = (0..<3).map { _ in
            router.recruit(candidates, for: missing, in: id).map(\.node)
        }
        #expect(rounds == [[peers[1]], [peers[2]], []])
    }
}
