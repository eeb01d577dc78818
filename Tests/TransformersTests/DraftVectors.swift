import Tensors
import Testing
import Transformers

/// The tokens that transformers drafts after each prefix of a text.
struct DraftVectors: Decodable {
    struct Case: Decodable {
        /// The number of leading `ids` given as input.
        var count: Int
        var drafted: [Int]
        /// The smallest margin between a drafted token and its runner-up.
        var margin: Float
    }

    var ids: [Int]
    var cases: [Case]

    /// Runs the model on one token after the other, and compares the drafts after each.
    func check(_ drafter: some Drafter, for model: LocalModel) {
        var run = LocalRun(
            model, kernels: fastestKernels, positionCount: ids.count, rowCountMaximum: 1)
        drafter.readCache(with: run.cacheAccess)
        #expect(cases.count { $0.margin > 0.01 } > cases.count / 2)
        for reference in cases {
            while run.positionCount < reference.count - 1 {
                let position = run.positionCount
                run.append(ids[position...position])
                drafter.read(run.hiddenRows(1), start: position)
            }
            let drafted = drafter.draft(
                after: Array(ids.prefix(reference.count)), count: reference.drafted.count)
            if reference.margin > 0.01 { #expect(drafted == reference.drafted) }
        }
    }
}
