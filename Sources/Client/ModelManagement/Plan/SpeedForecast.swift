public import ModelMeasurement
import Primitives

/// The expected speed of a single request on a chain of nodes, in tokens per second.
public struct SpeedForecast: Hashable, Sendable {
    /// The length of a typical prompt divided by the expected time to its first token.
    public let prompt: Double
    /// The expected tokens per second of a response, without speculative decoding.
    public let generation: Double
    /// The time by which 1, 2, 3, ... draft tokens lengthen a decoding step.
    private let draftSeconds: [Double]
    private let bytesPerSecond: Double

    /// The assumed share of drafts that are right, and the most drafts in a step.
    private static let acceptance = 0.75
    private static let draftCount = 8

    /// The time that a network hop adds to a step for serialization, encryption and a wake-up.
    private static let hopSeconds = 0.000_2
    /// The round trips that a hop needs before it carries a prompt at full speed: the handshake,
    /// opening the request, and slow start.
    private static let setupRoundTripCount = 4.0
    /// The ratios of a node's generation speed to this computer's that count as equal for prompts.
    /// A node's figure is no more precise, and the slowest stage would pass its error on in full.
    private static let similarSpeeds = (2.0 / 3)...1.5
    /// The longest round trip that counts as a local network.
    static let localRoundTripSeconds = 0.01
    /// The assumed rates of an unmeasured link: 1 Gbit/s on a local network, 20 Mbit/s beyond it.
    private static let localBytesPerSecond = 125e6
    private static let uplinkBytesPerSecond = 2.5e6

    /// Estimates the speed of a model on a chain whose client is this computer.
    ///
    /// - Parameter here: this computer's speed, which is assumed for unmeasured nodes.
    public init(_ model: ModelWorkload, stages: [MeshPlan.Stage], here: ComputeSpeed) {
        let tokenCount = Double(ModelWorkload.promptTokenCount)
        let head = Double(model.headByteCount) / here.bytesPerSecond
        var (token, latency) = (head, head)
        // The time per prompt token of each stage and hop, which all work in parallel.
        var pipeline: [Double] = []
        var extra = Array(repeating: 0.0, count: Self.draftCount)
        for stage in stages {
            let bandwidth = stage.node.bytesPerSecond ?? here.bytesPerSecond
            let ratio = bandwidth / here.bytesPerSecond
            let compute =
                here.multipliesPerSecond * (Self.similarSpeeds.contains(ratio) ? 1 : ratio)
            let layers = model.layers[stage.layers]
            token += layers.reduce(0) { $0 + $1.decodeByteCount } / bandwidth
            token += layers.reduce(0) { $0 + $1.decodeDiskByteCount } / DiskOffer.bytesPerSecond
            for index in extra.indices {
                let rowCount = index + 2
                extra[index] += layers.reduce(0) { sum, layer in
                    let reading = layer.decodeByteCount(rowCount: rowCount) / bandwidth
                    let computing = Double(rowCount) * layer.multiplyCount / compute
                    return sum + max(reading, computing) - layer.decodeByteCount / bandwidth
                }
            }
            pipeline.append(
                layers.reduce(0) { sum, layer in
                    let disk = layer.prefillDiskByteCount / DiskOffer.bytesPerSecond
                    return sum
                        + max(
                            layer.multiplyCount / compute, layer.prefillByteCount / bandwidth, disk)
                })
        }
        let hops = Self.hops(stages.map(\.node).filter { $0.id != nil })
        for (index, hop) in hops.enumerated() {
            let transfer = Double(model.activationByteCount) / hop.bytesPerSecond
            let crossing = hop.roundTrip / 2 + transfer + Self.hopSeconds
            token += crossing
            latency += crossing
            for index in extra.indices { extra[index] += Double(index + 1) * transfer }
            // Only the prompt's last token returns to the client.
            guard index < hops.count - 1 else { continue }
            latency += Self.setupRoundTripCount * hop.roundTrip
            pipeline.append(transfer)
        }
        let slowest = pipeline.max() ?? 0
        let filling = (pipeline.reduce(0, +) - slowest) * Double(Limits.promptStepRowCount)
        prompt = tokenCount / (tokenCount * slowest + filling + latency)
        generation = 1 / token
        (draftSeconds, bytesPerSecond) = (extra, here.bytesPerSecond)
    }

    /// The expected speedup of greedy decoding from a drafter that reads `byteCount` bytes of
    /// weights per token on this computer.
    public func speedup(drafterByteCount byteCount: Double) -> Double {
        var (tokenCount, chance, best) = (1.0, 1.0, 1.0)
        for (index, extra) in draftSeconds.enumerated() {
            chance *= Self.acceptance
            tokenCount += chance
            let drafting = Double(index + 1) * byteCount / bytesPerSecond
            best = max(best, tokenCount / (1 + generation * (extra + drafting)))
        }
        return best
    }

    /// The links of a chain, from the client through the nodes and back. Two nodes are assumed to
    /// be as far from each other as the more distant one is from the client.
    private static func hops(_ nodes: [PlanNode]) -> [(roundTrip: Double, bytesPerSecond: Double)] {
        guard !nodes.isEmpty else { return [] }
        let client = [PlanNode(id: nil, memoryByteCount: 0)]
        return zip(client + nodes, nodes + client).map { sender, receiver in
            let roundTrip = max(sender.roundTripSeconds, receiver.roundTripSeconds)
            let uplink = sender.uplinkBytesPerSecond ?? uplinkBytesPerSecond
            return (roundTrip, roundTrip <= localRoundTripSeconds ? localBytesPerSecond : uplink)
        }
    }
}
