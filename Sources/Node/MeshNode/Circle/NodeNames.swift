internal import Circle
public import Primitives
public import Wire

/// The names of the nodes in a circle, for logs, errors and reports. Strangers have none.
public struct NodeNames: Hashable, Sendable {
    /// A node of the circle that is not serving now, and why. `.leaving` means that it is gone.
    public struct Absence: Hashable, Sendable {
        public var name: String
        public var presence: Presence
    }

    private var members: [CircleMember] = []
    /// The nodes of a small circle that have left or are not idle, ordered by name.
    public private(set) var absences: [Absence] = []

    /// Whether the nodes are a curated swarm's, which the user can't configure.
    public internal(set) var areVolunteers = false

    public init() {}

    /// Collects the names of a circle's nodes.
    ///
    /// - Parameters:
    ///   - presences: The presence of each running node, or nil if some may be unknown.
    ///   - keepsNamesakes: Whether a computer's earlier key is a member until it is revoked.
    init(_ all: [CircleMember], presences: OrderedTable<NodeID, Presence>?, keepsNamesakes: Bool) {
        members = all.filter { !$0.name.isEmpty }
        guard let presences else { return }
        // A computer that has returned with a new key is not missing.
        members.removeAll { member in
            !keepsNamesakes && presences[member.id] == nil
                && all.contains { $0.name == member.name && presences[$0.id] != nil }
        }
        absences = members.map {
            Absence(name: label(of: $0.id), presence: presences[$0.id] ?? .leaving)
        }
        .filter { $0.presence != .idle }.sorted { $0.name < $1.name }
    }

    public var isEmpty: Bool { members.isEmpty }

    public subscript(id: NodeID) -> String? { members.first { $0.id == id }?.name }

    /// What to call a node: its name, with its short ID if others have the same name, or only the
    /// short ID if it has none.
    public func label(of id: NodeID) -> String {
        guard let name = self[id] else { return id.short }
        return members.count { $0.name == name } == 1 ? name : "\(name) (\(id.short))"
    }
}
