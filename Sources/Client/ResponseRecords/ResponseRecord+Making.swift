import Grammars
import Identity
import Pipelines
import Primitives
public import Tasks
public import TextGeneration
import Tokenizers
public import Transformers
import Wire

/// Describes a finished response.
extension ResponseRecord {
    /// - Parameters:
    ///   - tokenLimit: The most tokens that the settings and the context allowed.
    ///   - stopString: The text that has ended the response, if any.
    public init(
        _ answer: Answer, of model: TextModel, settings: GenerationSettings, tokenLimit: Int,
        stopString: String?
    ) {
        self.init(model: answer.model.digest)
        (modelName, precision, sampling) = (answer.model.name, answer.precision, answer.sampling)
        (promptIDs, ids, forcedPlaces) = (answer.promptIDs, answer.ids, answer.forcedPlaces)
        (prompt, text) = (
            model.tokenizer.spelling(of: promptIDs), model.tokenizer.spelling(of: ids)
        )
        (self.tokenLimit, stopIDs, stopStrings) = (
            tokenLimit, settings.stopIDs, settings.stopStrings
        )
        grammar = settings.grammar?.grammar.encoded ?? []
        if let stopString {
            finish = stopStrings.contains(stopString) ? .stopString : .cut
        } else {
            finish = answer.finish == .stop ? .stop : ids.count == tokenLimit ? .length : .cut
        }
        nodes = Set(answer.authorship.checked + answer.authorship.unchecked).sorted().map {
            ($0, nil)
        }
        for stage in answer.chain {
            guard let receipt = answer.receipts.first(where: { $0.layers == stage.layers }) else {
                continue
            }
            add(.stage(Signer(stage.record), receipt.encoded), of: stage.node)
        }
    }

    /// Adds the receipts of the workers that have generated the response from their backlogs.
    public mutating func add(_ response: GenerationOutcome.Response, to task: GenerationTask) {
        let further = Array(response.tokens.dropFirst(ids.count))
        guard (ids + further).prefix(task.tokenLimit).elementsEqual(response.tokens) else { return }
        let own = Task(
            positionLimit: task.positionLimit, tokenLimit: task.tokenLimit,
            hasStopStrings: task.constraints.first ?? 0 > 0, furtherIDs: further)
        for (record, receipt) in response.signers {
            var writer = ByteWriter()
            receipt.write(into: &writer)
            add(.task(Signer(record), own, writer.bytes), of: record.id)
        }
    }

    private mutating func add(_ receipt: Receipt, of node: NodeID) {
        nodes.removeAll { $0.id == node && $0.receipt == nil }
        nodes.append((node, receipt))
    }
}

extension ResponseRecord.Signer {
    fileprivate init(_ record: NodeRecord) {
        self.init(key: record.signingKey, nonce: record.puzzleNonce)
    }
}

extension Tokenizer {
    /// The bytes of some tokens as text. Unlike `decode`, it trims nothing, and so can't change.
    func spelling(of ids: [Int], skipSpecial: Bool = false) -> String {
        let known = ids.filter(model.tokens.indices.contains)
        return String(
            decoding: known.flatMap { bytes(of: $0, skipSpecial: skipSpecial) }, as: UTF8.self)
    }
}
