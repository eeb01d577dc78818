import ModelMeasurement
import Transformers

/// How a mixture-of-experts model that does not fit would run if nodes read experts from disk.
public struct DiskOffer: Sendable {
    /// The largest value of `--expert-memory`, in steps of 5, with which the model fits.
    public let percent: Int
    public let speed: SpeedForecast?

    /// The assumed read speed of the nodes' disks, which is that of a modest NVMe SSD.
    public static let bytesPerSecond = 1.5e9

    /// Returns nil if the model does not fit in this way either.
    ///
    /// - Parameter measure: returns this computer's speed for the model, if it is wanted.
    init?(
        _ model: ModelWorkload, shape: ModelShape, nodes: [PlanNode],
        measure: () throws -> ComputeSpeed?
    ) rethrows {
        func workload(_ percent: Int) -> ModelWorkload {
            var own = model
            for (index, layer) in model.layers.enumerated() {
                own.layers[index].keepResident(
                    shape.residentByteCount(
                        ofLayer: index, byteCount: layer.byteCount, percent: percent))
            }
            return own
        }
        guard shape.feedForward.experts.count > 0,
            let percent = stride(from: 95, through: 5, by: -5).first(where: {
                MeshPlan(workload($0), nodes: nodes).fits
            })
        else { return nil }
        self.percent = percent
        speed = try measure().map { here in
            let own = workload(percent)
            return SpeedForecast(
                own, stages: MeshPlan(own, nodes: nodes, speed: here).stages, here: here)
        }
    }
}
