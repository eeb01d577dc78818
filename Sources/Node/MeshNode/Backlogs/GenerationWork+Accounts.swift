internal import Accounting
internal import Pipelines
internal import Primitives
internal import Tasks
internal import Wire

extension NodeAccounts {
    /// Books a response that this node has generated for another.
    mutating func add(_ work: GenerationWork, layers: [LayerWork], for client: NodeID) {
        stage.addTask(
            multiplyAddCount: work.multiplyAddCount(layers: layers),
            tokenCount: work.promptCount + work.tokenCount - 1, for: client, &journal)
    }
}

extension GenerationWork {
    /// What the response costs, by the rule for the steps of an order.
    func multiplyAddCount(layers: [LayerWork]) -> UInt64 {
        var meter = WorkMeter(layers)
        let steps = CountedStep.nominal(
            promptCount: promptCount, tokenCount: tokenCount, cachedCount: cachedCount)
        for step in steps { meter.add(step.positions, as: step.isCached ? .cacheHit : .step) }
        return UInt64(clamping: UInt128(meter.milliunits) * 1_000_000)
    }
}
