public import Circle
import Primitives

/// What findings call the user's computers and models. A report that is meant to be shared
/// numbers the computers, and gives the models' digests.
public struct Naming: Sendable {
    public static let real = Naming()

    public private(set) var isAnonymous = false
    private var computers: [(name: String, id: String)] = []
    private var models: [(name: String, id: String)] = []

    private init() {}

    public init(hidingNamesIn fleet: FleetReport) {
        isAnonymous = true
        let snapshot = fleet.snapshot
        computers = (snapshot.members.map(\.inventory) + snapshot.departed).enumerated().map {
            ($1.name, "computer \($0 + 1)")
        }
        models = (fleet.models.map(\.about) + fleet.lost.map(\.about)).map {
            ($0.name, $0.model.short)
        }
    }

    /// What to call a computer, a client or an invite code.
    public func label(_ name: String) -> String {
        guard isAnonymous else { return name }
        return computers.first { $0.name == name }?.id ?? "a member"
    }

    public func model(_ copy: ModelCopy) -> String {
        isAnonymous ? "model \(copy.model.short)" : copy.name
    }

    /// What a command calls a model.
    public func model(_ name: String) -> String {
        isAnonymous ? models.first { $0.name == name }?.id ?? "MODEL" : name
    }

    /// Stands in for a command that has names in it.
    func command(_ words: String) -> String {
        isAnonymous ? "the command that bored status shows" : words
    }

    /// The names behind the IDs in a text, as in `computer 1 is desk`.
    public func legend(for text: String) -> [String] {
        var seen: Set<String> = []
        return (computers + models).filter { text.contains($0.id) && seen.insert($0.id).inserted }
            .map { "\($0.id) is \($0.name)" }
    }
}
