import Foundation
import Identity
import Pipelines
import Primitives
import Testing
import Wire

/// `Tests/Vectors/activations.py` wrote these bytes from the text of Protocol.md.
private func vector(_ name: String) throws -> [UInt8] {
    let file = URL(filePath: #filePath).deletingLastPathComponent()
        .appending(path: "../Vectors/activations.json")
    let table = try JSONDecoder().decode([String: String].self, from: Data(contentsOf: file))
    return try #require(table[name].flatMap { bytes(hexadecimal: $0) }, "no vector \(name)")
}

/// The stage from the test vectors, with their q8 request open.
private struct Stage: ~Copyable {
    var core: PipelineCore
    let entry: NodeRecord
    private let output: [UInt8]
    private(set) var computed: [Step] = []
    private(set) var opening: [[UInt8]] = []

    init() throws {
        let keys = NodeKeys(
            signingSeed: Bytes32([UInt8](repeating: 2, count: 32)),
            agreementSecret: Bytes32([UInt8](repeating: 102, count: 32)), puzzleNonce: 0)
        let (offer, output) = (try vector("openStage"), try vector("madeRows"))
        entry = try NodeRecord(decoding: vector("entryRecord"))
        self.output = output
        core = PipelineCore(
            keys: keys, record: NodeRecord(keys: keys, sequence: 1, addresses: []),
            puzzleBitCount: 0, firstNumber: 1, bufferByteLimit: 16 << 20)
        let holding = Holding(
            model: Digest.of(Array("model".utf8), for: .manifest), layers: LayerRange(0, 6),
            layerCount: 6, hasEnds: false)
        core.server.setHoldings([holding], acceptsStages: true)
        opening = receive(offer)
    }

    /// Returns the replies.
    @discardableResult
    mutating func receive(_ message: [UInt8]) -> [[UInt8]] {
        var outgoing = MessageQueue()
        var path = PathStatus(heardAt: .origin, probeTimeout: .zero, roundTrip: .milliseconds(48))
        (path.bytesPerSecond, path.lossPerMillion) = (375_000, 5_000)
        core.receive(
            message, from: Party(entry.id), paths: { _ in path }, at: .origin, into: &outgoing)
        while let event = core.nextEvent() {
            switch event {
            case .stage(.openCache(let offer)):
                let opened = StageResult.cacheOpened(
                    offer.request, refusal: nil, hasCachedRows: false)
                core.finish(opened, at: .origin, into: &outgoing)
            case .stage(.compute(_, let step)):
                computed.append(step)
                let rows = Array(repeatElement(output, count: step.resultCount).joined())
                core.finish(
                    .computed(step, output: rows, microseconds: 250), at: .origin, into: &outgoing)
            default: continue
            }
        }
        var replies: [[UInt8]] = []
        while let reply = outgoing.next() { replies.append(reply.bytes) }
        return replies
    }

    var request: [UInt8] { entry.id.bytes + [5, 4, 3, 2, 1, 0, 0, 0] }

    /// A one-token step. `row` includes the tag.
    func step(_ index: UInt8, _ row: [UInt8]) -> [UInt8] {
        [0x59, 0x43] + request + [0, index, index, 1, 1, 0] + row
    }
}

@Suite struct PackedStepTests {
    /// The numbers 1 and -2, as a blob in bf16.
    private let blob: [UInt8] = [6, 1, 2, 0x80, 0x3F, 0, 0xC0]

    @Test func `a q8 request is served with the bytes of another implementation`() throws {
        var stage = try Stage()
        let (opening, uplink) = (stage.opening, stage.entry.uplink)
        #expect(try opening == [vector("stageOpened")])
        #expect(uplink == UplinkClaim(bytesPerSecond: 2_500_000, lossPerMillion: 5_000))
        #expect(uplink?.bytesPerSecond == 2_359_296)
        let done = stage.receive(try vector("packedStep"))
        let rows = stage.computed.map(\.rows)
        #expect(try done == [vector("packedDone")] && rows == [vector("givenRows")])
        let closing = stage.receive([0x46] + stage.request + [1])
        #expect(try closing == [vector("hopReport"), vector("stageReceipt")])
    }

    @Test func `a testimony about cached rows can be checked against the rows`() throws {
        var stage = try Stage()
        stage.receive(try vector("hashedStep"))
        let replies = stage.receive([0x57] + stage.request + [1])
        #expect(try replies == [vector("testimony")])
        let testimony = try Attestation(decoding: vector("testimony"))
        var step = Step(
            request: testimony.request, index: 0, position: 0, rowCount: 3, resultCount: 1,
            rows: try vector("givenRows"))
        step.isLast = true
        let honest = testimony.honestTranscript(of: [step], outputs: [try vector("madeRows")])
        #expect(honest == testimony.transcript && testimony.precision.activations == .q8)
    }

    @Test(arguments: ["bf16", "q8", "float16", "quantized"])
    func `each form of row is that of another implementation`(form: String) throws {
        let (row, packed) = (try vector(form + "Row"), try vector(form + "Packed"))
        #expect(try PackedRow(unchecked: packed).unpack(width: 70) == row)
        if let format = ActivationFormat(name: form) {
            #expect(PackedRow(row.span, roundedTo: format).bytes == packed)
        }
        for count in 0..<packed.count {
            #expect(throws: WireError.self) {
                try PackedRow(unchecked: Array(packed[..<count])).unpack(width: 70)
            }
        }
    }

    @Test func `a group may have a minimum for each half`() throws {
        let (row, packed) = (try vector("twoMinimumsRow"), try vector("twoMinimumsPacked"))
        #expect(try PackedRow(unchecked: packed).unpack(width: 32) == row)
        let embedding = StoredEmbedding.quantized(
            quants: (0..<32).map { Int8($0 / 3 % 4) }, scales: [0.5, 3], minimums: [0.1, -7])
        #expect(PackedRow(row.span, embedding: embedding, scale: 1).bytes == packed)
    }

    @Test(arguments: ActivationFormat.allCases)
    func `packing changes no bit of any row, rounded or not`(format: ActivationFormat) throws {
        var random = SeededRandom(seed: 1)
        let sources = try ["unrounded", "bf16", "q8"].map(vector)
        for round in 0..<600 {
            let source = sources[round % 3].dropFirst(128 * random.below(12))
            var row = Array(source.prefix(4 * (1 + random.below(130))))
            if round % 2 == 0 { row[random.below(row.count)] ^= 1 << random.below(8) }
            let packed = PackedRow(row.span, roundedTo: format)
            #expect(try packed.unpack(width: row.count / 4) == row, "round \(round)")
        }
    }

    @Test func `a step that overtakes the definition of its slot waits for it`() throws {
        var stage = try Stage()
        let early = stage.receive(stage.step(1, [2]))
        let both = stage.receive(stage.step(0, [1] + blob))
        let rows = stage.computed.map(\.rows)
        #expect(early.isEmpty && both.count == 2)
        #expect(rows == Array(repeating: [0, 0, 0x80, 0x3F, 0, 0, 0, 0xC0], count: 2))
    }

    @Test func `a slot is defined once, and the table holds no more than was granted`() throws {
        var stage = try Stage()
        stage.receive(stage.step(0, [1] + blob))
        stage.receive(stage.step(1, [1] + blob))
        var oversized = ByteWriter()
        oversized.writeBlob([UInt8](repeating: 0, count: 2 << 20))
        stage.receive(stage.step(1, [3] + oversized.bytes))
        stage.receive(stage.step(1, [4]))
        let (malformed, computedCount) = (stage.core.counters.malformed, stage.computed.count)
        #expect(malformed == 2 && computedCount == 1)
    }

    @Test func `damaged steps are dropped, or give rows of the right size`() throws {
        var random = SeededRandom(seed: 2)
        let (original, forms) = (try vector("packedStep"), ["q8Packed", "quantizedPacked"])
        var computedCount = 0
        for _ in 0..<300 {
            var stage = try Stage()
            var message = original
            message[42 + random.below(message.count - 42)] = UInt8(random.below(16))
            stage.receive(message)
            let steps = stage.computed
            #expect(steps.allSatisfy { $0.rows.count == 8 * $0.rowCount })
            computedCount += steps.count
        }
        #expect((30..<270).contains(computedCount))
        for packed in try forms.map(vector) {
            for _ in 0..<3_000 {
                var damaged = packed
                damaged[random.below(12)] = UInt8(random.below(256))
                let row = try? PackedRow(unchecked: damaged).unpack(width: 70)
                #expect(row == nil || row?.count == 280)
            }
        }
    }
}
