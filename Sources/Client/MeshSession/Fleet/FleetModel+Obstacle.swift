import Circle
import Presence
import Primitives
public import Store
import Wire

extension FleetModel {
    /// Why a model can't run. Every report and every waiting request uses these words.
    public enum Obstacle: Hashable, Sendable {
        /// A computer that does not serve its fleet now.
        public struct Absence: Hashable, Sendable {
            enum Cause: Hashable, Sendable {
                case offline, paused
                /// It is this computer, which is on, but whose node is stopped or hangs.
                case stopped
                case busy(String)
            }

            var name: String
            let cause: Cause
        }

        /// Some pieces are only on these computers, which are offline.
        case storedOffline([String], isOneEnough: Bool)
        /// No computer has some pieces. `pull` is the command that downloads them, if one does.
        case incomplete(pull: String?)
        /// No computer has any piece, so only a request that was waiting for it meets this.
        case deleted
        /// Some pieces were only on this computer, whose disk has damaged them.
        case damaged(pull: String?)
        /// Some pieces went with a computer that is out of the fleet.
        case lost(LostModel)
        /// This computer has only some pieces, and no node could be asked about the rest.
        case unknown
        /// This computer has only some pieces, and is out of the fleet that has the rest.
        case revoked
        /// The available computers lack this many bytes.
        case memory(missing: UInt64, absences: [Absence])
        /// The model needs this computer's memory, but its model store is full or read-only.
        case disk(String, isFull: Bool)
        /// These pinned models take the memory.
        case pins([String])
    }

    /// Why the model can't run, and what to do about it. Nil if it can.
    public func finding(_ naming: Naming = .real) -> Finding? {
        obstacle.map { $0.renamed(naming) }.map {
            Finding(
                .model, named: naming.model(about), isFault ? .fault : .hint,
                "Can't run: \($0.reason).", $0.advice(naming))
        }
    }
}

extension FleetModel.Obstacle {
    /// Whether no computer within reach will have the missing pieces, so that waiting is of no use.
    public var isLasting: Bool {
        switch self {
        case .incomplete, .deleted, .damaged, .lost, .revoked: true
        case .storedOffline, .unknown, .memory, .disk, .pins: false
        }
    }

    /// The offline computers whose return may remove the obstacle.
    public var offlineComputers: [String] {
        switch self {
        case .storedOffline(let names, _): names
        case .memory(_, let absences): absences.filter { $0.cause == .offline }.map(\.name)
        case .incomplete, .deleted, .damaged, .lost, .unknown, .revoked, .disk, .pins: []
        }
    }

    /// A clause that follows the model's name or state.
    public var reason: String {
        switch self {
        case .storedOffline(let names, _):
            "stored on \(Self.list(names)), which \(names.count == 1 ? "is" : "are") offline"
        case .unknown: "only part of it is here, and none of your nodes responds"
        case .revoked: "this computer was revoked, and the model is stored on the others"
        case .incomplete: "parts of it are on none of your computers"
        case .deleted: "it has been deleted from all of your computers"
        case .damaged: "its only copy is damaged"
        case .lost(let model): "parts of it went with \(model.computer)"
        case .memory(let missing, let absences):
            (absences.prefix(3).map(\.clause) + ["needs \(sizeText(Int(missing))) more memory"])
                .joined(separator: "; ")
        case .disk(let name, let isFull):
            "it needs \(name), whose \(isFull ? "disk is full" : "model store can't be written")"
        case .pins(let names): "the memory is pinned for \(Self.list(names))"
        }
    }

    public var remedy: String {
        switch self {
        case .storedOffline(let names, let isOneEnough):
            "Turn on \(Self.list(names, isOneEnough ? "or" : "and"))."
        case .unknown: "It needs the computers that have the rest."
        case .revoked: "Run bored join with a new code."
        case .incomplete(let pull):
            (pull.map { "Run \($0)" } ?? "Import its file again")
                + ", or delete it with bored rm."
        case .deleted: "Pull or import it again."
        case .damaged(let pull):
            "To repair it, " + (pull.map { "run \($0)." } ?? "import its file again.")
        case .lost(let model): model.remedy()
        case .memory(_, let absences) where !absences.isEmpty: Self.remedy(for: absences)
        case .memory:
            "Add a computer with bored invite, close other programs, or offer more with "
                + "\(Installation.command(setting: "--memory SIZE"))."
        case .disk(let name, let isFull):
            isFull ? "Free up disk space on \(name)." : "Run bored status on \(name)."
        case .pins(let names): "Free it with bored stop \(names[0])."
        }
    }

    /// The error of a request for the model.
    public func failure(of model: String) -> String {
        "\(model) can't run: \(reason). \(self == .unknown ? "See bored status." : advice(.real))"
    }

    /// The remedy in full. From here, a closed port can't be told from a computer that is off.
    fileprivate func advice(_ naming: Naming) -> String {
        if case .lost(let model) = self { return model.remedy(naming) }
        guard !offlineComputers.isEmpty else { return remedy }
        let (it, both) = offlineComputers.count == 1 ? ("it is", "both") : ("they are", "all")
        return "\(remedy) If \(it) on, check the network and \(both) firewalls."
    }

    fileprivate func renamed(_ naming: Naming) -> Self {
        switch self {
        case .storedOffline(let names, let isOneEnough):
            .storedOffline(names.map(naming.label), isOneEnough: isOneEnough)
        case .lost(let model):
            .lost(LostModel(about: model.about, computer: naming.label(model.computer)))
        case .memory(let missing, let absences):
            .memory(
                missing: missing,
                absences: absences.map { Absence(name: naming.label($0.name), cause: $0.cause) })
        case .disk(let name, let isFull): .disk(naming.label(name), isFull: isFull)
        case .pins(let names): .pins(names.map(naming.model))
        case .incomplete(let pull): .incomplete(pull: pull.map(naming.command))
        case .damaged(let pull): .damaged(pull: pull.map(naming.command))
        case .deleted, .unknown, .revoked: self
        }
    }

    private static func remedy(for absences: [Absence]) -> String {
        let offline = absences.filter { $0.cause == .offline }.map(\.name)
        let paused = absences.filter { $0.cause == .paused }.map(\.name)
        let busy = absences.filter { ![.offline, .paused, .stopped].contains($0.cause) }.map(\.name)
        let stopped = absences.filter { $0.cause == .stopped }.map(\.name)
        return [
            (stopped, Installation.restartRemedy),
            (offline, "Turn on \(list(offline))."),
            (paused, "Run bored resume on \(list(paused))."),
            (busy, "Run bored presence on \(list(busy)) to see when it serves."),
        ].filter { !$0.0.isEmpty }.map(\.1).joined(separator: " ")
    }

    private static func list(_ names: [String], _ conjunction: String = "and") -> String {
        let shown = names.count > 4 ? names.prefix(3) + ["\(names.count - 3) more"] : names
        guard let last = shown.last, shown.count > 1 else { return shown.joined() }
        return "\(shown.dropLast().joined(separator: ", ")) \(conjunction) \(last)"
    }
}

extension FleetModel.Obstacle.Absence {
    init(_ member: FleetSnapshot.Member, in fleet: FleetSnapshot) {
        let isOwn = fleet.isOwn(member)
        let cause = member.state.map { $0.presence.reason.map(Cause.busy) ?? .paused }
        self.init(name: member.inventory.name, cause: cause ?? (isOwn ? .stopped : .offline))
    }

    fileprivate var clause: String {
        switch cause {
        case .offline: "\(name) is offline"
        case .paused: "\(name) is paused"
        case .stopped: "this computer's node does not respond"
        case .busy(let reason): "\(name) is busy (\(reason))"
        }
    }
}
