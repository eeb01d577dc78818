import Generating
import Identity
import MeshNode
import Pieces
import Primitives
import Testing
import Wire

/// Tests the search for a model, in virtual time.
struct ModelSearchTests {
    private let signed = SignedManifest(
        ModelManifest(
            name: "tiny", license: "none", layerCount: 1, hiddenSize: 4, shape: [],
            pieces: (1...2).map { number in
                PieceEntry(
                    byteCount: UInt64(number * 10 * Limits.chunkByteCount),
                    root: Digest.of([UInt8(number)], for: .chunk))
            }), keys: .seeded(1, suite: .simulated))

    private func at(_ seconds: Int) -> Instant { .origin + .seconds(100 + seconds) }

    private func search(_ name: String = "tiny", isAlone: Bool = false) -> ModelSearch {
        ModelSearch(
            name, isAlone: isAlone,
            timeouts: .init(name: .seconds(3), peer: .seconds(15), part: .seconds(20)), at: at(0))
    }

    private var ready: NodeEvent { .pieceReady(model: signed.manifest.digest, pieceIndex: 0) }

    @Test func `what peers know is fetched and opened`() {
        var search = search()
        #expect(search.missed(.notStored(others: []), at: at(0)) == .ask)
        #expect(search.deadline == at(3))
        #expect(search.take(.manifestFound(signed), at: at(1)) == .fetch(signed, stored: nil))
        #expect(search.take(ready, at: at(9)) == .open)
        #expect(search.deadline == .never)
    }

    @Test func `a model whose ends are missing is not asked for by name`() {
        var search = search()
        let pieces = [PieceStatus.absent, .complete]
        #expect(
            search.missed(.endsMissing(signed, pieces), at: at(0)) == .fetch(signed, stored: pieces)
        )
    }

    @Test func `a model opens once all of its missing private layers have arrived`() {
        var search = search()
        let (digest, pieces) = (signed.manifest.digest, [PieceStatus.absent, .absent])
        let missing = OpenFailure.layersMissing(signed, pieces, indices: [0, 1])
        #expect(search.missed(missing, at: at(0)) == .fetch(signed, stored: pieces))
        var failing = search
        #expect(search.take(.pieceReady(model: digest, pieceIndex: 1), at: at(1)) == .wait)
        #expect(search.take(ready, at: at(2)) == .open)
        #expect(
            failing.take(.pieceFailed(model: digest, pieceIndex: 1), at: at(1))
                == .fail(.noSource(model: "tiny")))
    }

    @Test func `another model's news changes nothing`() {
        var search = search("other")
        #expect(search.take(ready, at: at(0)) == .wait)
        #expect(search.missed(.notStored(others: ["tiny"]), at: at(0)) == .ask)
        #expect(search.take(.manifestFound(signed), at: at(1)) == .wait)
        #expect(search.take(ready, at: at(1)) == .wait)
    }

    @Test func `a name that no peer knows is wrong`() {
        var search = search()
        #expect(search.missed(.notStored(others: ["large"]), at: at(0)) == .ask)
        #expect(search.look(peerCount: 2, missingPartCount: nil, at: at(2)) == .wait)
        #expect(
            search.look(peerCount: 2, missingPartCount: nil, at: at(3))
                == .fail(.unknown(stored: ["large"]))
        )
    }

    @Test func `a name that everybody denies is wrong at once`() {
        var search = search()
        _ = search.missed(.notStored(others: ["large"]), at: at(0))
        #expect(search.take(.manifestMissing(.name("other")), at: at(0)) == .wait)
        #expect(
            search.take(.manifestMissing(.name("tiny")), at: at(0))
                == .fail(.unknown(stored: ["large"])))
    }

    @Test func `a first peer is waited for longer than a name`() {
        var search = search()
        #expect(search.missed(.notStored(others: []), at: at(0)) == .ask)
        #expect(search.look(peerCount: 0, missingPartCount: nil, at: at(3)) == .wait)
        #expect(search.deadline == at(15))
        #expect(search.look(peerCount: 0, missingPartCount: nil, at: at(15)) == .fail(.noPeers))
    }

    @Test func `who comes to a search that is under way has all its time`() {
        var search = search()
        #expect(search.missed(.notStored(others: []), at: at(0)) == .ask)
        search.hurry(at: at(2))
        #expect(search.look(peerCount: 1, missingPartCount: nil, at: at(3)) == .wait)
        #expect(search.deadline == at(5))
    }

    @Test func `ends may take long as long as parts of them come`() {
        var search = search()
        _ = search.missed(.endsMissing(signed, [.absent, .absent]), at: at(0))
        for part in 1...9 {
            let step = search.look(peerCount: 1, missingPartCount: 10 - part, at: at(15 * part))
            guard case .report = step else {
                Issue.record("\(step)")
                return
            }
        }
        #expect(search.fetched?.summary == "2.3 MiB of 2.5 MiB")
        #expect(search.look(peerCount: 1, missingPartCount: 1, at: at(154)) == .wait)
        #expect(
            search.look(peerCount: 1, missingPartCount: 1, at: at(155))
                == .fail(.stalled(model: "tiny", summary: "2.3 MiB of 2.5 MiB")))
    }

    @Test func `ends that nobody has are given up`() {
        var search = search()
        _ = search.missed(.endsMissing(signed, [.absent, .absent]), at: at(0))
        let effect = NodeEvent.pieceFailed(model: signed.manifest.digest, pieceIndex: 0)
        #expect(search.take(effect, at: at(1)) == .fail(.noSource(model: "tiny")))
    }

    @Test func `without a mesh the store has the last word`() {
        let outcomes: [(OpenFailure, ModelSearch.Failure)] = [
            (.notStored(others: ["large"]), .unknown(stored: ["large"])),
            (.endsMissing(signed, [.absent, .absent]), .unknown(stored: [])),
            (.encoder("tiny"), .encoder(model: "tiny")), (.unusable("no"), .unusable("no")),
        ]
        for (reason, failure) in outcomes {
            var search = search(isAlone: true)
            #expect(search.missed(reason, at: at(0)) == .fail(failure))
        }
    }
}
