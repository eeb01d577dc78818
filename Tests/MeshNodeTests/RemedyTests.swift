import Circle
import Identity
import MeshNode
import Pipelines
import Placement
import Primitives
import TestNetwork
import Testing
import Wire

/// Tests what a waiting request does, without a node. The model has twelve layers.
@Suite struct RemedyTests {
    /// One row of the table.
    struct Situation: Sendable {
        var layout = LayoutVerdict.unneeded
        /// The client's memory, in layers.
        var memory = 24
        var stored = LayerRange(0, 12)
        /// What other programs leave of it, if the budget follows them.
        var free: Int?
        var hasNode = false
        var refusal: OwnerHolding.State?
        var hasLongPrompt = false
        var loss: StageLoss?
        var waited = Interval.seconds(1)
    }

    private static let node = SeededIdentity(1, at: .numbered(1)).id
    private static let whole = LayerRange(0, 12)
    private static let gap = LayerRange(8, 12)
    private let model = PieceModel(name: "twelve", layerCount: 12)

    private func options(in situation: Situation) throws -> LocalOptions {
        var settings = NodeSettings(swarm: SwarmKey(name: "test"), firstSequence: 1)
        settings.runsOwnLayers = true
        settings.memoryByteCount = UInt64(situation.memory * PieceModel.pieceByteCount)
        let total = settings.memoryByteCount
        if situation.free != nil {
            settings.memoryBudget = MemoryBudget(total: total, available: total, ceiling: total)
        }
        var catalog = ModelCatalog(diskByteLimit: nil, firstSequence: 1)
        let pieces = model.pieces.indices.map {
            situation.stored.contains($0 - 1) ? PieceStatus.complete : .absent
        }
        _ = catalog.add(model.signed, pieces: pieces, isServed: false, isKept: true)
        var router = RequestRouter(runsOwnLayers: true, outagePatience: .zero)
        let id = RequestID(entry: Self.node, number: 1)
        let request = RoutedRequest(
            id, model: model.digest, layerCount: 12, hiddenSize: 1, positionLimit: 8,
            patience: .seconds(5), at: .origin)
        router.add(request, loadsHere: true, at: .origin)
        if let loss = situation.loss {
            router.stagesLost([loss], sequences: [1], in: id, hasOpened: true, at: .origin)
        }
        var options = LocalOptions(
            for: try #require(router[id]), catalog: catalog, settings: settings)
        options.node = situation.hasNode ? LocalOptions.LocalNode(Self.node) : nil
        options.freeByteCount =
            situation.free.map { UInt64($0 * PieceModel.pieceByteCount) } ?? total
        options.hasLongPrompt = situation.hasLongPrompt
        options.refusal = situation.refusal
        return options
    }

    private func remedy(in situation: Situation) throws -> Remedy {
        Remedy(
            for: [Self.gap], layout: situation.layout, options: try options(in: situation),
            at: .origin + situation.waited)
    }

    @Test(arguments: [
        (LossCause.silent, true), (.unreachable, true), (.failed(.unknownRequest), true),
        (.refused(.leaving), false), (.failed(.memory), false),
    ])
    func `a crash of the local node is named as the cause`(cause: LossCause, isCrash: Bool) throws {
        var loss = StageLoss(node: Self.node, layers: Self.whole, cause: cause)
        let own = try options(in: Situation(hasNode: true, loss: loss))
        #expect(own.crashedStage == (isCrash ? loss : nil))
        loss.node = SeededIdentity(2, at: .numbered(2)).id
        #expect(try options(in: Situation(hasNode: true, loss: loss)).crashedStage == nil)
    }

    @Test(arguments: [
        (Situation(waited: .zero), Remedy.Local.notDue),
        (Situation(), .load(whole)),
        (Situation(memory: 6), .load(LayerRange(6, 12))),
        (Situation(stored: LayerRange(0, 8)), .pass),
        (Situation(hasNode: true), .askNode(node, whole)),
        (Situation(memory: 6, hasNode: true), .askNode(node, gap)),
        (Situation(hasNode: true, refusal: .declined), .load(whole)),
        (Situation(memory: 6, hasNode: true, refusal: .declined), .load(gap)),
        (Situation(memory: 5, hasNode: true, refusal: .declined), .pass),
        (Situation(hasNode: true, refusal: .noMemory), .askNode(node, gap)),
        (Situation(free: 4), .load(gap)),
        (Situation(free: 3), .retry),
        (Situation(stored: LayerRange(0, 8), free: 3), .pass),
        (Situation(layout: .arranged), .load(whole)),
        (Situation(layout: .arranged, hasLongPrompt: true), .postpone),
        (Situation(layout: .arranged, memory: 23), .postpone),
        (Situation(layout: .impossible, memory: 12), .load(whole)),
        (Situation(layout: .impossible, memory: 11), .postpone),
    ])
    func `this computer does what it can`(situation: Situation, expected: Remedy.Local) throws {
        #expect(try remedy(in: situation).local == expected)
    }

    @Test(arguments: [
        (Situation(waited: .zero), [Remedy.Remote.recruitHolders, .askCircle]),
        (Situation(), [.recruitHolders, .askCircle]),
        (Situation(stored: LayerRange(0, 8)), [.recruitHolders, .askCircle, .askForMemory]),
        (Situation(free: 3), [.recruitHolders, .askCircle, .askForMemory]),
        (
            Situation(hasNode: true, refusal: .noMemory),
            [.recruitHolders, .askCircle, .askForMemory]
        ),
        (Situation(layout: .arranged), []), (Situation(layout: .impossible), []),
    ])
    func `others are asked unless a layout is in charge`(
        situation: Situation, expected: [Remedy.Remote]
    ) throws {
        #expect(try remedy(in: situation).remote == expected)
    }
}
