import Engine
import MeshNode
import Platform
import Primitives
import Sensors
import Store

/// Keeps a worker's backlogs on disk, so that it goes on with them after a restart.
extension NodeLoop {
    mutating func restoreBacklogs() {
        guard node.settings.keepsBacklogs, let directory, directory.hasBacklogs else { return }
        guard let bytes = directory.backlogs(of: node.keys),
            (try? boxedNode.value.restoreBacklogs(bytes, at: SystemClock.now())) != nil
        else {
            warn(
                "the file of saved batch requests is damaged, and is deleted; their clients will "
                    + "send them again")
            return keep(backlogs: [])
        }
    }

    func keep(backlogs bytes: [UInt8]) {
        disk.submit { [directory, keys = node.keys, engine] in
            // An owner who has set `--keep` wants no prompts on the disk.
            let kept = engine.disk?.memoryOnlyTime == nil ? bytes : []
            try? directory?.keep(backlogs: kept, of: keys)
        }
    }
}

extension PresenceReport {
    mutating func add(backlogTaskCount count: Int) {
        guard count > 0 else { return }
        let sentence =
            "It keeps \(count == 1 ? "a request of a batch" : "\(count) requests of batches"). "
            + "To drop \(count == 1 ? "it" : "them"), run bored clear-cache."
        signals.append(SignalReading(name: Self.backlogSignal, value: sentence, source: "peers"))
    }
}
