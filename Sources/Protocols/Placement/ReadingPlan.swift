public import Primitives
internal import Wire

/// Decides which of a household's computers read a long prompt: those that can now, and those that
/// should load a share for later.
public struct ReadingPlan: Hashable, Sendable {
    /// What a client knows of a node besides its capacity.
    public struct Status: Sendable {
        let loaded: LayerRange?
        /// Whether it is near, trusted and not busy.
        let isFree: Bool
        let hasSlowPrompts: Bool
        let roundTrip: Interval

        public init(loaded: LayerRange?, isFree: Bool, hasSlowPrompts: Bool, roundTrip: Interval) {
            self.loaded = loaded
            self.isFree = isFree
            self.hasSlowPrompts = hasSlowPrompts
            self.roundTrip = roundTrip
        }
    }

    /// How far a prompt has been read.
    public struct Prompt: Sendable {
        let tokenCount: Int
        let readCount: Int
        /// The tokens that another chain would read again.
        let repeatedCount: Int
        /// How many of its tokens a computer reads in the time that it generates one.
        let speedup: Int
        /// The time that each token has taken on the request's chain, or zero before the first.
        let tokenTime: Interval

        public init(
            tokenCount: Int, readCount: Int, repeatedCount: Int, speedup: Int, tokenTime: Interval
        ) {
            (self.tokenCount, self.readCount) = (tokenCount, min(readCount, tokenCount))
            (self.repeatedCount, self.speedup, self.tokenTime) = (repeatedCount, speedup, tokenTime)
        }
    }

    private typealias Reader = PromptPipeline.Reader

    /// The computers that may read, by what they would have to load first.
    private struct Readers {
        var holders: [Reader] = []
        /// Those without layers, which could load some into unused memory.
        var spares: [Reader] = []
        /// The holders that could extend their share to the first layer.
        var wider: [Reader] = []
    }

    /// The least gain in speed, and in seconds, for which a request changes its chain.
    private static let worthwhileGain = 1.15
    private static let worthwhileSeconds = 1.0
    /// The most that copying the KV cache counts against a chain. A computer that has read earlier
    /// turns of a conversation has most of it already.
    private static let copySecondsMaximum = 10.0

    /// The layers that computers should load, or nil if none would make reading faster.
    public private(set) var shares: [ChainStage]?
    /// A chain of loaded layers that reads faster than the request's own, if there is one.
    public private(set) var chain: [ChainStage]?
    /// After how many generated tokens the response is worth moving back; nil for never.
    public private(set) var returnCount: Int?

    /// - Parameters:
    ///   - layers: The layers that the request needs a chain for.
    ///   - needs: Those of each of the model's layers, with the KV cache of the prompt.
    public init(
        for prompt: Prompt, chain given: [ChainStage], client: NodeID, localNode: NodeID?,
        computers: [LayoutComputer], layers: LayerRange, needs: [LayerNeeds],
        status: (NodeID) -> Status
    ) {
        var current = given
        // A client and its node have the same cores.
        if let localNode, given.contains(where: { $0.id == localNode }),
            let own = given.firstIndex(where: { $0.id == client })
        {
            current[own].id = localNode
        }
        let readers = Self.readers(computers, client, on: current, layers, needs, status)
        guard current.allSatisfy({ stage in readers.holders.contains { $0.id == stage.id } }) else {
            return
        }
        let pipeline = PromptPipeline(layerCount: needs.count, readers: readers.holders)
        func pays(_ next: PromptPipeline, insteadOf chain: [ChainStage]) -> Bool {
            let readShare = Double(prompt.readCount) / Double(max(1, prompt.tokenCount))
            let copy = readShare * Self.copyTime(from: chain, to: next.stages, needs, status)
            return next.gain(over: chain) >= Self.worthwhileGain
                && Self.secondsSaved(by: next, insteadOf: chain, for: prompt, on: current)
                    >= Self.worthwhileSeconds + min(copy, Self.copySecondsMaximum)
        }
        shares = Self.shares(of: readers, beside: pipeline, current, layerCount: needs.count, pays)
        guard let pipeline, pays(pipeline, insteadOf: current) else { return }
        chain = pipeline.stages
        returnCount = Self.returnCount(from: pipeline, to: current, needs, status)
    }

    private static func readers(
        _ computers: [LayoutComputer], _ client: NodeID, on chain: [ChainStage],
        _ wanted: LayerRange, _ needs: [LayerNeeds], _ status: (NodeID) -> Status
    ) -> Readers {
        let size = needs.reduce(1) { max($0, $1.byteCount) }
        let weightCount = needs.reduce(1) { $0 + Double($1.weightCount) } / Double(needs.count)
        let isSlow = chain.contains { status($0.id).hasSlowPrompts }
        var readers = Readers()
        for computer in computers {
            // A client that runs layers itself has the cores of its computer's node.
            let node = computer.isLocal && chain.contains { $0.id == client } ? client : computer.id
            let own = status(node)
            let isWelcome = own.isFree && (isSlow || !own.hasSlowPrompts)
            guard chain.contains(where: { $0.id == node }) || isWelcome else { continue }
            let capacity = computer.capacity
            let time = weightCount / Double(max(1, capacity.weightsPerSecond))
            func room(for layers: LayerRange) -> Int {
                let disk =
                    layers.range.allSatisfy(capacity.stores) ? .max : capacity.diskByteCount / 2
                return min(
                    capacity.layerLimit, Int(clamping: min(capacity.freeByteCount, disk) / size))
            }
            if let held = own.loaded {
                readers.holders.append(Reader(node, layers: held, layerTime: time))
                let layers = LayerRange(0, held.upper)
                if layers != held, layers.count <= room(for: layers) {
                    readers.wider.append(Reader(node, layers: layers, layerTime: time))
                }
                continue
            }
            let layers = computer.held.isEmpty ? wanted : computer.held
            readers.spares.append(
                Reader(node, layers: layers, layerLimit: room(for: layers), layerTime: time))
        }
        return readers
    }

    private static func shares(
        of readers: Readers, beside pipeline: PromptPipeline?, _ chain: [ChainStage],
        layerCount: Int, _ pays: (PromptPipeline, _ insteadOf: [ChainStage]) -> Bool
    ) -> [ChainStage]? {
        // A share in the middle of the model is of no use once its neighbor has left.
        let used = (chain + (pipeline?.stages ?? [])).map(\.id)
        let stranded = readers.wider.filter { !used.contains($0.id) }
        let others = readers.holders.filter { holder in !stranded.contains { $0.id == holder.id } }
        let recruits = readers.spares + stranded
        // The last stage has the least to do, so it stays with the computer that has the model.
        guard !recruits.isEmpty,
            let best = PromptPipeline(layerCount: layerCount, readers: recruits + others),
            pays(best, pipeline?.stages ?? chain)
        else { return nil }
        return best.stages.filter { stage in readers.spares.contains { $0.id == stage.id } }
            + stranded.filter { reader in best.stages.contains { $0.id == reader.id } }
            .map { ChainStage(id: $0.id, layers: $0.layers) }
    }

    private static func secondsSaved(
        by pipeline: PromptPipeline, insteadOf chain: [ChainStage], for prompt: Prompt,
        on current: [ChainStage]
    ) -> Double {
        func slowest(_ stages: [ChainStage]) -> Double { pipeline.times(of: stages).max() ?? 0 }
        // The computers' speeds know neither the weights' format nor the cost of attention.
        let scale = max(1 / Double(prompt.speedup), prompt.tokenTime.seconds / slowest(current))
        func seconds(_ stages: [ChainStage], tokenCount: Int) -> Double {
            // The last stage starts once the first step has passed through the others.
            let count = tokenCount + (stages.count - 1) * Limits.promptStepRowCount
            return slowest(stages) * scale * Double(count)
        }
        let leftCount = prompt.tokenCount - prompt.readCount
        return seconds(chain, tokenCount: leftCount)
            - seconds(pipeline.stages, tokenCount: leftCount + prompt.repeatedCount)
    }

    /// The seconds that another chain takes to fetch the KV cache of the whole prompt.
    private static func copyTime(
        from chain: [ChainStage], to next: [ChainStage], _ needs: [LayerNeeds],
        _ status: (NodeID) -> Status
    ) -> Double {
        let moved = next.flatMap { stage in
            let kept = chain.first { $0.id == stage.id }?.layers
            return stage.layers.range.filter { kept?.contains($0) != true }
        }
        // Local links' rates are not measured, but only a cable responds within a millisecond.
        let isCable = (chain + next).allSatisfy { status($0.id).roundTrip < .milliseconds(1) }
        return moved.reduce(0) { $0 + Double(needs[$1].cacheByteCount) } / (isCable ? 100e6 : 5e6)
    }

    /// Nobody knows how long a response will be. So it moves back once the slower chain has cost it
    /// as much time as copying the KV cache will, which at worst doubles the least possible loss.
    private static func returnCount(
        from pipeline: PromptPipeline, to chain: [ChainStage], _ needs: [LayerNeeds],
        _ status: (NodeID) -> Status
    ) -> Int? {
        func tokenTime(_ chain: [ChainStage]) -> Double {
            (pipeline.times(of: chain) + chain.map { status($0.id).roundTrip.seconds }).reduce(0, +)
        }
        let slow = tokenTime(pipeline.stages)
        let fast = tokenTime(chain)
        guard slow > fast * worthwhileGain else { return nil }
        let copyTime = copyTime(from: pipeline.stages, to: chain, needs, status)
        return Int(min(copyTime / (slow - fast), Double(Limits.positionCount)))
    }
}
