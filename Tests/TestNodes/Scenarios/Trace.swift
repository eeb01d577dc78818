import Circle
import Identity
import MeshNode
import Pieces
import Pipelines
import Policies
import Primitives
import Wire

/// Everything that the nodes of a scenario did, in order, as lines of text.
package struct Trace: Sendable {
    package private(set) var lines: [String] = []
    /// The invariants that were broken, each once.
    package private(set) var violations: [String] = []
    package internal(set) var answeredCount = 0
    package internal(set) var failedCount = 0

    package var text: String { lines.joined(separator: "\n") }
    package var digest: String { Self.hash(Array(text.utf8)) }

    mutating func add(_ text: String, by name: String, at now: Instant) {
        lines.append("\(now.nanoseconds / 1_000) \(name) \(text)")
    }

    mutating func add(violation: String, by name: String, at now: Instant) {
        let sentence = "\(name): \(violation)"
        guard !violations.contains(sentence) else { return }
        violations.append(sentence)
        add("VIOLATION \(violation)", by: name, at: now)
    }

    static func hash(_ bytes: [UInt8]) -> String {
        String(Digest.of(bytes, for: .chunk).raw.first, radix: 16)
    }
}

extension NodeEffect {
    /// The effect as one line, in which hashes stand for bulky contents.
    var traceText: String {
        switch self {
        case .storeManifest(let signed): "storeManifest \(signed.manifest.digest.short)"
        case .readChunk(_, let piece, let index): "readChunk \(piece.root.short) \(index)"
        case .readChunkList(_, let piece): "readChunkList \(piece.root.short)"
        case .storeChunkList(let piece, let digests):
            "storeChunkList \(piece.root.short) \(Trace.hash(digests.flatMap(\.bytes)))"
        case .storeChunk(let piece, let index, let bytes):
            "storeChunk \(piece.root.short) \(index) \(Trace.hash(bytes))"
        case .completePiece(let model, let index, let piece):
            "completePiece \(model.short) \(index) \(piece.root.short)"
        case .load(let model, let layers): "load \(model.short) \(layers.range)"
        case .unload(let model): "unload \(model.short)"
        case .findStoredModel(let query): "findStoredModel \(query.wanted)"
        case .keepSharedModels(let models): "keepSharedModels \(Trace.hash(models.encoded))"
        case .keepInventories(let table): "keepInventories \(Trace.hash(table.encoded))"
        case .policy(.keep(let history)):
            "keepPolicies \(Trace.hash(history.all.flatMap(\.encoded)))"
        case .stage(.openCache(let offer)):
            "openCache \(offer.request) \(offer.model.short) \(offer.layers.range)"
        case .stage(.compute(let offer, let step)):
            "compute \(offer.layers.range) \(step.traceText)"
        case .event(let event): event.traceText
        case .removePiece, .keepReputation, .keepConviction, .readProof, .keepCertificate,
            .keepRevocations, .keepMembers, .policy, .deleteModel, .setPause, .findOwnerModel,
            .checkDeposit, .discardDeposit, .readVouchers, .blocks, .stage, .task, .group,
            .keepBacklogs:
            "\(self)"
        }
    }
}

extension NodeEvent {
    fileprivate var traceText: String {
        switch self {
        case .manifestFound(let signed): "manifestFound \(signed.manifest.digest.short)"
        case .keepSeeds(let records): "keepSeeds \(Trace.hash(records.flatMap(\.encoded)))"
        case .stepDone(let step): "stepDone \(step.traceText)"
        case .requestOpened(let id, let chain), .requestRepaired(let id, let chain):
            "chain \(id) \(chain.map { "\($0.node.short) \($0.layers.range)" })"
        // A datagram has carried these, and so is in the trace with their contents.
        case .receiptArrived: "receiptArrived"
        case .hopMeasured: "hopMeasured"
        case .note(let entry): "log \(entry)"
        default: "\(self)"
        }
    }
}

extension Step {
    fileprivate var traceText: String { "\(request.number) \(position) \(Trace.hash(rows))" }
}

extension NodeState {
    /// The layers and the memory that a node announces, which its datagrams show only encrypted.
    var traceText: String {
        func text(_ all: [Holding]) -> [String] {
            all.map { "\($0.model.short) \($0.layers.range)" }
        }
        return "announces \(text(holdings)) pending \(text(pending)) "
            + "\(memoryUsedMebibytes) of \(memoryMebibytes) MiB"
    }
}
