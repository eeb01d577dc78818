import Groups
import ModelMeasurement
import Primitives

/// What tensor parallelism would save in a decoding step, if every stage had the other computers of
/// its local network as helpers.
struct GroupForecast {
    /// The exchanges in a layer, and the assumed rate and round trip of a cable.
    private static let exchangeCount = 4.0
    private static let bytesPerSecond = 125e6
    private static let roundTripSeconds = 0.000_3

    /// The time saved per token, and the most computers in a group.
    private(set) var savedSeconds = 0.0
    private(set) var memberCount = 1

    init(_ model: ModelWorkload, stages: [MeshPlan.Stage], nodes: [PlanNode], here: ComputeSpeed) {
        let cabled = nodes.filter {
            $0.name != nil && $0.roundTripSeconds <= SpeedForecast.localRoundTripSeconds
        }
        // By default, no others download the weights that they would need.
        let roomy = cabled.filter {
            $0.memoryByteCount >= model.byteCount(of: model.layers.indices)
        }
        let width = Double(model.activationByteCount / 4)
        for stage in stages where cabled.contains(where: { $0.id == stage.node.id }) {
            let helpers = roomy.filter { $0.id != stage.node.id }.prefix(Limits.groupHelperCount)
                .map {
                    node in
                    let own = stages.filter { $0.node.id == node.id }.reduce(0) {
                        $0 + model.byteCount(of: $1.layers)
                    }
                    let spare = node.memoryByteCount - node.otherModelsByteCount - own
                    let rest = model.byteCount(of: model.layers.indices) - own
                    return Helper(
                        bytesPerSecond: node.bytesPerSecond ?? here.bytesPerSecond,
                        shareLimit: min(1, Double(spare) / Double(max(1, rest))))
                }.filter { $0.shareLimit > 0 }
            let speed = stage.node.bytesPerSecond ?? here.bytesPerSecond
            let saved = model.layers[stage.layers].reduce(0) {
                $0 + $1.decodeByteCount / speed - Self.time(of: $1, width: width, speed, helpers)
            }
            savedSeconds += saved
            if saved > 0 { memberCount = max(memberCount, 1 + helpers.count) }
        }
    }

    private struct Helper {
        let bytesPerSecond: Double
        let shareLimit: Double
    }

    /// The shortest time in which a leader and its helpers get through a layer.
    private static func time(
        of layer: ModelWorkload.Layer, width: Double, _ speed: Double, _ helpers: [Helper]
    ) -> Double {
        // The sizes are those of a dense layer with as many multiply-adds.
        let inner = max(0, layer.multiplyCount - 2.5 * width * width) / (3 * width)
        let inputTime = 36 / 32 * (3 * width + inner) / bytesPerSecond
        let resultTime = (4 * 3.5 * width + 36 / 32 * inner) / bytesPerSecond
        func share(in time: Double) -> Double {
            var shared = 0.0
            for (index, helper) in helpers.enumerated() {
                // The helpers get their inputs one after another, and share the leader's link.
                let left = time - exchangeCount * roundTripSeconds - Double(index + 1) * inputTime
                let computed = left * helper.bytesPerSecond / layer.decodeByteCount
                shared += max(0, min(computed, helper.shareLimit, left / resultTime - shared))
            }
            return shared + time * speed / layer.decodeByteCount
        }
        var (low, high) = (0.0, layer.decodeByteCount / speed)
        for _ in 0..<20 {
            let middle = (low + high) / 2
            if share(in: middle) < 1 { low = middle } else { high = middle }
        }
        return high
    }
}
