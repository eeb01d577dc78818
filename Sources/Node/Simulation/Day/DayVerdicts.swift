internal import Identity
internal import MeshNode
internal import Pipelines
internal import Primitives
internal import Tasks
internal import Trust
internal import Wire

/// The convictions of a simulated day, and the gateway that tries to get honest cars convicted.
extension FleetDay {
    private var dishonestGateway: Int? { settings.requestCount == nil ? nil : chatServers.first }

    /// Stands for a gateway's recomputation of a proof.
    func isGuilty(_ node: NodeID, by bytes: [UInt8]) -> Bool {
        guard let index = indexOfID[node] else { return false }
        let suite = world.nodes[index].keys.suite
        guard let evidence = try? TaskEvidence(decoding: bytes) else {
            // Only honest gateways have evidence of chains, and only against liars.
            return (try? Evidence(decoding: bytes))?.record.id == node && liars.contains(index)
        }
        let description = evidence.task.description
        guard evidence.record.id == node,
            evidence.receipt.isSigned(
                for: description, by: evidence.record.signingKey, suite: suite),
            let task = try? GenerationTask(decoding: description.parameters)
        else { return false }
        return evidence.receipt.result
            != Self.result(DayGateway.response(to: task.prompt, count: task.tokenLimit))
    }

    private static func result(_ tokens: [Int]) -> BlobReference {
        Blob(GenerationTask.result(of: tokens).encoded).reference
    }

    /// Has the dishonest gateway offer proofs against honest cars: right results that they have
    /// signed, and wrong ones that it has signed in their place.
    func accuseHonestCars() {
        guard let gateway = dishonestGateway else { return }
        let honest = carIndices.filter { !liars.contains($0) && world.nodes[$0].isAlive }
        for index in honest.shuffled(using: &world.random).prefix(4) {
            guard let record = world.nodes[index].machine?.node.record else { continue }
            let (task, isForged) = (
                GenerationTask(prompt: [0, index], tokenLimit: 1), world.random.below(2) == 0
            )
            let description = GenerationTask.description(
                of: task.encoded, model: world.model.digest)
            let tokens = isForged ? [0] : DayGateway.response(to: task.prompt, count: 1)
            let receipt = TaskReceipt(
                of: description, result: Self.result(tokens),
                keys: world.nodes[isForged ? gateway : index].keys)
            let proof = TaskEvidence(
                record: record, receipt: receipt,
                task: TaskBundle(program: description.program, parameters: task.encoded, inputs: [])
            ).encoded
            let accusation = Conviction(
                of: record.id, proof: Digest.of(proof, for: .blob), status: .proven,
                at: calendarSeconds)
            world.nodes[gateway].machine?.node.add(accusation, evidence: proof, at: world.now)
            world.performEffects(of: gateway)
        }
    }

    var calendarSeconds: UInt64 { world.now.nanoseconds / 1_000_000_000 }

    func note(_ conviction: Conviction, at gateway: Int) {
        guard gateway != dishonestGateway, let index = indexOfID[conviction.node] else { return }
        if conviction.status == .proven { convicted.insert(index) }
    }

    func summarizeVerdicts() {
        report.batch = gateway?.totals ?? DayReport.Batch()
        (report.liarCount, report.convictedCount) = (
            liars.count, convicted.intersection(liars).count
        )
        report.falseConvictionCount = convicted.subtracting(liars).count
        let known = batchServers.compactMap { world.nodes[$0].machine?.node.convictions }
        report.refutedCount = known.flatMap(\.all).count { $0.status == .refuted }
    }
}
