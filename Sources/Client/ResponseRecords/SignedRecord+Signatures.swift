import Identity
import Pipelines
public import Primitives
public import Tasks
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
    /// A task of a worker, and the result that it has signed.
    public struct SignedTask: Sendable {
        public let worker: NodeID
        public let task: TaskBundle
        public let result: BlobReference
    }

    /// What workers have verifiably signed. A wrong record does not make it wrong, because the
    /// issuer chooses the other fields.
    public var signedTasks: [SignedTask] { nodes.compactMap { signedTask(in: $1, of: $0) } }

    fileprivate func isValid(_ receipt: Receipt?, of node: NodeID) -> Bool {
        switch receipt {
        case nil: return true
        case .stage(let signer, let bytes):
            let receipt = StageReceipt(decoding: bytes, signedBy: signer.key, suite: .sodium)
            return signer.id == node && receipt?.model == model && receipt?.precision == precision
        case .task: return signedTask(in: receipt, of: node) != nil
        }
    }

    private func signedTask(in receipt: Receipt?, of node: NodeID) -> SignedTask? {
        guard case .task(let signer, let own, let bytes) = receipt else { return nil }
        var task = GenerationTask(
            prompt: promptIDs, tokenLimit: own.tokenLimit, stopIDs: stopIDs,
            sampling: sampling.encoded)
        (task.positionLimit, task.precision) = (own.positionLimit, precision)
        task.constraints = Constraints.encode(
            stopStrings: own.hasStopStrings ? stopStrings : [], encodedGrammar: grammar)
        var reader = ByteReader(bytes)
        guard signer.id == node, task.isWithinLimits, sampling.fitsOrder,
            let receipt = try? TaskReceipt(from: &reader), reader.isAtEnd
        else { return nil }
        let tokens = Array((ids + own.furtherIDs).prefix(own.tokenLimit))
        let description = GenerationTask.description(of: task.encoded, model: model)
        guard receipt.result == Blob(GenerationTask.result(of: tokens).encoded).reference,
            receipt.isSigned(for: description, by: signer.key, suite: .sodium)
        else { return nil }
        let bundle = TaskBundle(program: description.program, parameters: task.encoded)
        return SignedTask(worker: node, task: bundle, result: receipt.result)
    }
}
