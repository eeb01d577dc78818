import Adapters
import Identity
import Primitives
public import Training

/// The format of a training run's checkpoints: a magic string, the run's identity, a
/// `TrainingState` and a hash of all that.
public struct TrainingCheckpoint: Sendable {
    /// Why a run can't resume from a checkpoint.
    public enum Problem: Error {
        case damaged
        /// The checkpoint is another run's. These parts of its identity differ.
        case otherRun([(name: String, value: String)])
    }

    /// The size of the largest checkpoint: an adapter, AdamW's two moments, and the losses.
    public static let byteCountMaximum =
        12 * Limits.adapterParameterCount + 16 * Limits.trainingStepCount + 65_536
    private static let magic = "bored checkpoint 1"

    private let job: TrainingJob
    private let identity: [(name: String, value: String)]

    public init(for job: TrainingJob) { (self.job, identity) = (job, job.identity) }

    public func encode(_ state: TrainingState) -> [UInt8] {
        var writer = ByteWriter(reserving: 12 * state.adapter.parameters.count + 65_536)
        writer.writeString(Self.magic)
        for (_, value) in identity { writer.writeString(value) }
        state.write(into: &writer)
        writer.write(SHA256.hash(writer.bytes))
        return writer.bytes
    }

    public func decode(_ saved: consuming [UInt8]) throws(Problem) -> TrainingState {
        var (bytes, state) = (saved, job.firstState)
        let hash = Array(bytes.suffix(32))
        bytes.removeLast(hash.count)
        var reader = ByteReader(bytes)
        var changed: [(name: String, value: String)] = []
        do throws(WireError) {
            guard SHA256.hash(bytes) == hash, try reader.readString(limit: 64) == Self.magic else {
                throw .invalid
            }
            for (name, value) in identity {
                let old = try reader.readString(limit: 256)
                if old != value { changed.append((name, old)) }
            }
            if changed.isEmpty { try state.restore(from: &reader, job.plan) }
        } catch {
            throw .damaged
        }
        guard changed.isEmpty else { throw .otherRun(changed) }
        return state
    }
}
