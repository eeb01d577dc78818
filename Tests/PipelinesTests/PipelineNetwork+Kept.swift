import Pipelines
import Primitives
import TestNetwork

/// Support for requests that share a prefix with earlier ones.
extension PipelineNetwork {
    /// Ends the request and clears its results.
    func end() {
        close()
        run(.seconds(1))
        (steps, expected, results, resultTimes) = ([], [], [], [])
        (sentStepCount, sentByteCount, repairCount, rewindCount) = (0, 0, 0, 0)
        losses = []
        alone = TinyCache(layers: LayerRange(0, layerCount))
        for member in members { member.keptStepCount = 0 }
    }

    /// Enables the prefix cache on every stage.
    func keepRows() { for member in members.dropFirst() { member.kept = [:] } }

    /// Looks up a hashed step in the prefix cache, after a short delay.
    func look(up step: Step, by number: Int) {
        work(number, for: members[number].lookupTime) { [unowned self] in
            take(step, by: number)
        }
    }

    func take(_ step: Step, by number: Int) {
        let member = members[number]
        guard !member.abandons else { return computed(step.request, step, nil, by: number) }
        if let whole = member.caches[step.request]?.take(step, of: member.kept ?? [:]) {
            member.keptStepCount += 1
            let output = Array(whole.suffix(step.outputCount * PipelineNetwork.rowByteCount))
            return computed(step.request, step, output, by: number)
        }
        if member.caches[step.request]?.steps.first == step {
            member.caches[step.request]?.steps.removeFirst()
        }
        speak(number) { core, now, outgoing in
            core.finish(.rowsNotKnown(step), at: now, into: &outgoing)
        }
    }
}

extension PipelineNetwork.Member {
    /// Stores a step's output, if this member has a prefix cache.
    func keep(_ output: [UInt8], of step: Step) {
        guard var rows = kept else { return }
        caches[step.request]?.keep(output, of: step, in: &rows)
        kept = rows
    }
}

extension RequestID {
    /// The wire encoding, which follows a message's kind byte.
    var bytes: [UInt8] {
        entry.bytes + (0..<8).map { UInt8(truncatingIfNeeded: number >> (8 * $0)) }
    }
}
