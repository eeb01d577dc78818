public import Chats
import Identity
import Platform
import Primitives
public import Store
public import Tasks
import Trust
public import Workloads

/// Reranks documents, and keeps the logits of a large job in the data directory until its result
/// has been delivered. A job that can't write there runs all the same.
public struct ResumableRanking {
    public let inputs: [TokenSequence]
    /// The number of documents that an earlier run finished.
    public private(set) var resumedCount = 0
    private let model: OpenedSequenceModel
    private var journal: SequenceJournal?
    private var keys: [SequenceJournal.Key] = []
    /// Each document's logit, or nothing if it is unfinished.
    private var outputs: [[Float]]

    public init(_ request: RerankRequest, model: OpenedSequenceModel, in data: DataDirectory?)
        throws
    {
        (self.model, inputs) = (model, try model.inputs(for: request))
        outputs = inputs.map { _ in [] }
        guard let folder = data?.file("rankings"), model.size(of: inputs) > 1 else { return }
        try? Files.makeDirectory(folder, mode: 0o700)
        // A file for each query lets several commands run at once.
        let name = SHA256.hash(model.program.digest.bytes + Array(request.query.utf8))
        guard
            let journal = try? SequenceJournal(for: folder + "/" + hexadecimal(name), model: model)
        else { return }
        let others = Files.list(folder).filter { !$0.hasPrefix(".") }.map { folder + "/" + $0 }
            .filter { $0 != journal.path }
        let byAge = others.map { (Files.stamp($0)?.seconds ?? 0, $0) }.sorted(by: >)
        for (_, path) in byAge.dropFirst(Limits.unfinishedRankingCount - 1) {
            try? Files.remove(path)
            AuthorshipLog(for: String(path.dropLast(SequenceJournal.path(for: "").count))).remove()
        }
        self.journal = journal
        _ = try? journal.recall(by: data?.convictions() ?? Convictions())
        keys = inputs.map { input in
            var writer = ByteWriter()
            for number in [input.documentStart] + input.ids { writer.writeVarint(number) }
            return journal.key(of: SHA256.hash(writer.bytes))
        }
        outputs = keys.map { (try? journal.vector(for: $0)) ?? [] }
        resumedCount = outputs.count { !$0.isEmpty }
    }

    /// Computes the missing logits.
    ///
    /// - Parameter check: Is called often, with the number of finished documents. It throws to
    ///   cancel the rest.
    public func run(openPool: () throws -> any TaskPool, check: (Int) throws(SequenceError) -> Void)
        throws -> Ranking
    {
        var outputs = outputs
        let missing = inputs.indices.filter { outputs[$0].isEmpty }
        let rest = missing.map { inputs[$0] }
        if !rest.isEmpty {
            _ = try model.outputs(
                for: rest, pool: model.isWorthSpreading(rest) ? try openPool() : nil,
                concludes: true,
                check: { count throws(SequenceError) in try check(resumedCount + count) },
                finished: { index, output, authorship in
                    outputs[missing[index]] = output
                    try? journal?.save([(keys[missing[index]], output)], authorship)
                })
        }
        try check(inputs.count)
        return model.ranking(of: inputs, outputs)
    }

    /// Deletes the saved logits.
    public func forget() {
        guard let journal else { return }
        try? Files.remove(journal.path)
        journal.authorship.remove()
    }
}
