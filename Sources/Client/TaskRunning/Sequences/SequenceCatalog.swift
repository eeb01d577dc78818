package import Gateway
import Primitives
package import Store
import Synchronization
import Tasks
package import Tensors
import Transformers
import Wire
package import Workloads

/// Finds embedding models and rerankers in the local store, and keeps the latest of each loaded.
package final class SequenceCatalog: Sendable {
    private let store: ModelStore
    private let kernels: Kernels
    private let threadCount: Int
    private let loaded = Mutex<[SequenceModel.Purpose: OpenedSequenceModel]>([:])

    package init(_ store: ModelStore, threadCount: Int, kernels: Kernels) {
        self.store = store
        self.kernels = kernels
        self.threadCount = threadCount
    }

    /// Loads the embedding model or reranker that a request names. Throws if it is not in the
    /// store, has another purpose, or is not allowed for the customer.
    package func model(
        named name: String, for purpose: SequenceModel.Purpose, customer: Customer? = nil
    ) throws(GatewayError) -> OpenedSequenceModel {
        let stored = try find(name, purpose, customer)
        let manifest = stored.manifest
        try customer?.check(model: manifest.name, digest: manifest.digest.description)
        guard stored.sequencePurpose == purpose else { throw unsuitable(stored, purpose, customer) }
        if let model = loaded.withLock({ $0[purpose] }), model.program.digest == manifest.digest,
            !model.isSuspect
        {
            return model
        }
        do {
            let model = try OpenedSequenceModel(
                manifest, purpose, store: store, kernels: kernels, threadCount: threadCount)
            loaded.withLock { $0[purpose] = model }
            return model
        } catch {
            let reason = (error as? ModelError).map { ModelStore.sentence(of: $0) + "." }
            throw GatewayError(.failed, "\(manifest.name) can't be loaded: \(reason ?? "\(error)")")
        }
    }

    private func find(_ name: String, _ purpose: SequenceModel.Purpose, _ customer: Customer?)
        throws(GatewayError) -> StoredModel
    {
        // A llama.cpp server has one model, so its clients need not name it.
        if name.isEmpty, purpose == .reranking {
            let rerankers = models(for: purpose, customer)
            if rerankers.count == 1 { return rerankers[0] }
        }
        if let stored = store.models(meantBy: name).first, stored.hasAllPieces { return stored }
        // The error lists only models of the right purpose, although there may well be others.
        let names = models(for: purpose, nil).map(\.manifest.name)
        guard names.isEmpty else { throw .modelNotFound(name: name, available: names) }
        throw GatewayError(
            .notFound,
            "The model '\(name)' does not exist. This computer has no \(purpose.noun). Add one "
                + "with bored model get.", parameter: "model", code: "model_not_found")
    }

    private func unsuitable(
        _ stored: StoredModel, _ purpose: SequenceModel.Purpose, _ customer: Customer?
    ) -> GatewayError {
        let actual = stored.sequencePurpose?.nounWithArticle ?? "a text generation model"
        let (deed, heading) =
            purpose == .embedding
            ? ("produce embeddings", "Embedding models") : ("rerank documents", "Rerankers")
        let others = models(for: purpose, customer).map(\.manifest.name).joined(separator: ", ")
        return GatewayError(
            .invalidRequest,
            "\(stored.manifest.name) is \(actual) and can't \(deed). "
                + (others.isEmpty
                    ? "Add \(purpose.nounWithArticle) with bored model import."
                    : "\(heading): \(others)."),
            parameter: "model")
    }

    private func models(for purpose: SequenceModel.Purpose, _ customer: Customer?) -> [StoredModel]
    {
        store.models().filter {
            $0.hasAllPieces && $0.sequencePurpose == purpose
                && customer?.mayUse(model: $0.manifest.name, digest: $0.manifest.digest.description)
                    != false
        }
    }
}

extension SequenceModel.Purpose {
    fileprivate var noun: String { self == .embedding ? "embedding model" : "reranker" }
    fileprivate var nounWithArticle: String { (self == .embedding ? "an " : "a ") + noun }
}
