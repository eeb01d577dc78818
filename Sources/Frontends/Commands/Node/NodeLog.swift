import Circle
import Glibc
import Identity
import JSON
import MeshNode
import Pipelines
import Platform
import Presence
import Primitives
import Wire

/// A node's log, written to standard error.
struct NodeLog {
    let isJSON: Bool
    let swarm: Swarm

    private var isCurated: Bool { swarm.curated != nil }

    /// Writes a line to a node's log, as `12:34:56 event  text` or as one JSON object. The text
    /// form omits the time under journald.
    func write(_ event: String, _ text: String) {
        let time = clockText()
        // A computer's two nodes share one log.
        let (event, text) =
            isCurated ? ("curated", "\(event) \(text)") : (event, text)
        if isJSON {
            var line = JSONLine()
            line.add("time", time)
            line.add("event", event)
            line.add("text", text)
            Console.note(line.text)
        } else {
            let padding = String(repeating: " ", count: max(1, 10 - event.count))
            Console.note((Self.isJournal ? "" : time + " ") + event + padding + text)
        }
    }

    /// Whether standard error goes to the systemd journal, which adds its own timestamps. See
    /// JOURNAL_STREAM in systemd.exec(5).
    private static let isJournal: Bool = {
        var status = stat()
        // The pointer refers to a local variable.
        guard unsafe fstat(STDERR_FILENO, &status) == 0 else { return false }
        return environmentValue("JOURNAL_STREAM") == "\(status.st_dev):\(status.st_ino)"
    }()

    func write(_ note: NodeLogEntry, names: @autoclosure () -> NodeNames) {
        switch note {
        case .met(let id, let address): write("met", "\(id.short) at \(address)")
        case .named(let id, let name): write("circle", "\(id.short) is \(name)")
        case .lost(let id):
            write("lost", names()[id].map { "\(id.short): \($0) has left" } ?? id.short)
        case .shared(let model): write("circle", "serving \(model), which a member asked for")
        case .deleted(let model): write("model", "deleting \(model), as a member asked")
        case .policy(let sequence, let isPreviousRules):
            let rules = isPreviousRules ? ", with its previous rules during the rollout" : ""
            write("policy", "following the fleet's policy \(sequence)\(rules)")
        case .policyUnreadable(let sequence):
            write("policy", "cannot read the rules of the fleet's policy \(sequence): update bored")
        case .payout(let rate, let currency):
            write(
                "policy",
                "the fleet pays \(Money.text(ofRate: rate.payout)) \(currency) for a million units "
                    + "from \(rate.from)")
        case .cloned(let peer): writeClone(of: peer)
        case .policyModel(let model): write("policy", "serving \(model)")
        case .bootstrapSilent(let address):
            write("silent", "no node of swarm \(swarm) responds at \(address)")
        case .chosen(let model, let layers):
            write("chosen", "\(model) layers \(layers.inclusiveText)")
        case .fetching(let model, let count):
            let source = isCurated ? "" : " from peers"
            write("fetching", "\(counted(count, "piece")) of \(model)\(source)")
        case .ready(let model, let layers):
            write("ready", "\(model) layers \(layers.inclusiveText)")
        case .readyForOwner(let model, let layers):
            write("loaded", "\(model) layers \(layers.inclusiveText), for this computer only")
        case .memoryShort(let offered):
            write("memory", "other programs leave only \(sizeText(Int(offered))) for weights")
        case .expertsOnDisk(let model, let resident, let whole):
            let (part, all) = (sizeText(Int(resident)), sizeText(Int(whole)))
            write(
                "experts", "\(model) keeps \(part) of \(all) in memory and reads the rest from disk"
            )
        case .loadFailed(let model, let layers):
            write(
                "failed",
                "cannot load \(model) layers \(layers.inclusiveText): damaged pieces will be "
                    + "fetched again, or you can reimport the model")
        case .layersLost(let model):
            write(
                "failed",
                "\(model) is no longer readable: the disk failed or was removed, or a file was "
                    + "truncated. Other nodes will take over; check the disk")
        case .released(let model): write("released", model)
        case .stageOpened(let layers): write("stage", "layers \(layers.inclusiveText)")
        case .stageClosed: write("closed", "a stage")
        case .helperFaulty(let id):
            write(
                "failed",
                "\(names().label(of: id)) and this computer disagree about a matmul, so they share "
                    + "none for a day. Check the memory and disk of both")
        case .addressLearned(let address): write("address", "peers see this node at \(address)")
        case .evicted(let model, let count):
            write("evicted", "\(count) pieces of \(model) to free space; peers still hold them")
        case .diskFull(let model):
            write(
                "disk",
                "no space for more of \(model). Free up disk space, raise --disk, or remove models")
        case .chunkRefused(let root): write("fetch", "piece \(root.short) is currently unavailable")
        case .migrated(let id, let source, let successor):
            let ends = [source, successor].map(names().label)
            write("handoff", "\(id) from \(ends[0]) to \(ends[1])")
        case .presence(let presence): write("presence", presence.word)
        }
    }

    private func writeClone(of peer: NodeID) {
        write(
            "key",
            "two computers have the same key, \(peer.short), as after a disk was cloned, so "
                + "only one of them can work. Delete the files key and certificate in the "
                + "other's data directory")
    }

    /// The local time of day as `HH:MM:SS`, for log lines.
    private func clockText() -> String {
        var seconds = time(nil)
        var parts = unsafe tm()
        // Both pointers refer to local variables.
        unsafe localtime_r(&seconds, &parts)
        return unsafe [parts.tm_hour, parts.tm_min, parts.tm_sec].map { part in
            part < 10 ? "0\(part)" : "\(part)"
        }.joined(separator: ":")
    }
}
