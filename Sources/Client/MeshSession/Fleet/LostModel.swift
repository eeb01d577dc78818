public import Circle
public import JSON
import Platform
public import Primitives
import Store

/// A model whose only copy, or the only copy of some of its pieces, is on a computer that is out of
/// the fleet or about to be.
public struct LostModel: Hashable, Sendable {
    public let about: ModelCopy
    /// The name of that computer.
    public let computer: String

    public var command: String? { ModelCopy.pullCommand(of: about.origin, as: about.name) }

    public func remedy(_ naming: Naming = .real) -> String {
        command.map { "To get it again, run \(naming.command($0))." }
            ?? "To get it again, import its file."
    }

    public var json: JSONLine {
        var line = JSONLine()
        line.add("name", about.name)
        line.add("computer", computer)
        line.add("remedy", remedy())
        if let command {
            line.add("source", about.origin)
            line.add("command", command)
        }
        return line
    }
}

extension FleetSnapshot {
    /// The models that the fleet would lose with these nodes.
    public func models(onlyOn nodes: [NodeID]) -> [LostModel] {
        let all = members.map(\.inventory)
        return Self.models(
            onlyIn: all.filter { nodes.contains($0.node) },
            besides: omittedCount > 0
                ? nil : all.filter { !nodes.contains($0.node) }.flatMap(\.copies)
        ).filter { $0.about.isComplete(among: all.flatMap(\.copies)) }
    }

    /// The models that went with former members, and that nobody has brought back.
    ///
    /// - Parameter own: The models in the client's store.
    func lostModels(own: [ModelCopy]) -> [LostModel] {
        Self.models(
            onlyIn: departed,
            besides: omittedCount > 0 ? nil : own + members.flatMap(\.inventory.copies))
    }

    /// - Parameter others: Nil if the fleet is too large to tell what the others have.
    private static func models(onlyIn inventories: [Inventory], besides others: [ModelCopy]?)
        -> [LostModel]
    {
        guard let others else { return [] }
        let all = inventories.flatMap { inventory in
            inventory.copies.filter { !$0.isBuiltIn && $0.isIrreplaceable(by: others) }
                .map { LostModel(about: $0, computer: inventory.name) }
        }
        // Only the computer that has downloaded a model may know from where.
        var seen: Set<Digest> = []
        return (all.filter { $0.command != nil } + all)
            .filter { seen.insert($0.about.model).inserted }.sorted {
                $0.about.name < $1.about.name
            }
    }
}

extension ModelCopy {
    /// The command that downloads a model again. Nil if it came from a file.
    static func pullCommand(of origin: String, as name: String) -> String? {
        origin.contains("/")
            ? "bored pull \(shellQuoted(origin)) --name \(shellQuoted(name))" : nil
    }
}
