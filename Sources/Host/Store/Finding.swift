public import JSON

/// One result of examining a computer or a mesh. `Diagnosis` collects them, and a node publishes
/// those that only it can know. The text names no path, address or key.
public struct Finding: Hashable, Sendable {
    public enum Outcome: String, Sendable {
        case good
        /// Worth knowing, but nothing is broken.
        case hint
        /// A problem that the user needs to fix.
        case fault
    }

    /// What was examined. Scripts read the raw values.
    public enum Subject: String, Sendable {
        case dataDirectory = "data folder"
        case key, disk, clock, ledger, idleness, environment, gateway
        case node, network, fleet, service, limits, jobs, rendezvous, access, pending, next
        case thisNode = "this node"
        case promptCache = "prompt cache"
        case otherNodes = "other nodes"
        case servedModels = "served models"
        case meshModels = "models in the mesh"
        case storedModels = "stored models"
        case modelStore = "model store"
        case diskErrors = "disk errors"
        case localNetwork = "local network"
        case clonedDisk = "cloned disk"
        case curatedSwarm = "curated swarm"
        case accessFiles = "access files"
        case cpu = "CPU"
        case sleep
        case wakeOnLAN = "Wake-on-LAN"
        case apiKeys = "API keys"
        case webUI = "web UI"
        case batchAPI = "Batch API"
        /// These have a `name`. Another version's subjects are `other`.
        case computer, model, other
    }

    public var subject: Subject
    public var name: String?
    public var outcome: Outcome
    public var sentence: String
    /// What to do about it; empty if nothing.
    public var remedy: String

    public init(
        _ subject: Subject, named name: String? = nil, _ outcome: Outcome, _ sentence: String,
        _ remedy: String = ""
    ) {
        (self.subject, self.name, self.outcome) = (subject, name, outcome)
        (self.sentence, self.remedy) = (sentence, remedy)
    }

    public var title: String { name ?? subject.rawValue }
    public var isFault: Bool { outcome == .fault }
    /// The sentence and its remedy.
    public var text: String { remedy.isEmpty ? sentence : "\(sentence) \(remedy)" }

    /// Whether it belongs in a summary. The others are the routine checks of `bored doctor`.
    public var isNotable: Bool {
        switch subject {
        case .dataDirectory, .key, .disk, .clock, .ledger, .idleness, .environment, .gateway,
            .node, .network, .otherNodes, .servedModels, .meshModels, .storedModels, .modelStore:
            isFault
        case .fleet: outcome != .good
        case .service, .limits, .jobs, .rendezvous, .access, .pending, .next, .thisNode,
            .promptCache, .diskErrors, .localNetwork, .clonedDisk, .curatedSwarm, .accessFiles,
            .cpu, .sleep, .wakeOnLAN, .apiKeys, .webUI, .batchAPI, .computer, .model, .other:
            true
        }
    }

    public var json: JSONLine {
        var object = JSONLine()
        object.add("subject", title)
        if name != nil { object.add("about", subject.rawValue) }
        object.add("outcome", outcome.rawValue)
        object.add("sentence", sentence)
        object.add("remedy", remedy)
        return object
    }

    /// Reads what `json` has written. The findings of older nodes have no outcome, and are hints.
    public init(json object: JSONValue) {
        func text(_ key: String) -> String { object[key]?.string ?? "" }
        let (kind, fixed) = (Subject(rawValue: text("about")), Subject(rawValue: text("subject")))
        self.init(
            kind ?? fixed ?? .other, named: kind != nil || fixed == nil ? text("subject") : nil,
            Outcome(rawValue: text("outcome")) ?? .hint, text("sentence"), text("remedy"))
    }
}
