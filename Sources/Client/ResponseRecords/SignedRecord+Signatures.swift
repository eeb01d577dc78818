import Identity
import Pipelines
import Primitives
import Tasks
import Transformers

extension SignedRecord {
    /// What is wrong with the signatures, as clauses. Checking them needs no model.
    public var signatureFaults: [String] {
        (isSigned ? [] : ["its issuer's signature does not match"])
            + record.nodes.filter { !record.isValid($0.receipt, of: $0.id) }.map {
                "the signature of node \($0.id.short) does not match"
            }
    }
}

extension ResponseRecord {
    func isValid(_ receipt: Receipt?, of node: NodeID) -> Bool {
        switch receipt {
        case nil: return true
        case .stage(let signer, let bytes):
            let receipt = StageReceipt(decoding: bytes, signedBy: signer.key, suite: .sodium)
            return signer.id == node && receipt?.model == model && receipt?.precision == precision
        case .task(let signer, let own, let bytes):
            var task = GenerationTask(
                prompt: promptIDs, tokenLimit: own.tokenLimit, stopIDs: stopIDs,
                sampling: sampling.encoded)
            (task.positionLimit, task.precision) = (own.positionLimit, precision)
            task.constraints = Constraints.encode(
                stopStrings: own.hasStopStrings ? stopStrings : [], encodedGrammar: grammar)
            var reader = ByteReader(bytes)
            guard signer.id == node, task.isWithinLimits,
                let receipt = try? TaskReceipt(from: &reader), reader.isAtEnd
            else { return false }
            let tokens = Array((ids + own.furtherIDs).prefix(own.tokenLimit))
            let description = GenerationTask.description(of: task.encoded, model: model)
            return receipt.result == Blob(GenerationTask.result(of: tokens).encoded).reference
                && receipt.isSigned(for: description, by: signer.key, suite: .sodium)
        }
    }
}
