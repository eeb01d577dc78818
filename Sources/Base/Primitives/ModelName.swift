/// Names of models as people type them. To a person `Qwen3`, ` qwen3` and `QWEN3` are one name, and
/// to Ollama's clients `qwen3` and `qwen3:latest`.
public enum ModelName {
    /// Equal for names that differ in nothing but letter case and blanks around them.
    public static func folded(_ name: String) -> String { name.trimmingSpaces.lowercased() }

    /// The models that a name means: those that are called exactly so, or else those that come
    /// nearest. None where none does; several where models share a name.
    ///
    /// - Parameter nameOf: the name as the model's owner wrote it, which is the one to show.
    public static func find<Model>(
        _ typed: String, among models: some Sequence<Model>, by nameOf: (Model) -> String
    ) -> [Model] {
        let named = models.map { (model: $0, name: nameOf($0)) }
        let ways: [(String) -> String] = [{ $0 }, withoutTag, folded, { folded(withoutTag($0)) }]
        for way in ways {
            let wanted = way(typed)
            let found = named.filter { way($0.name) == wanted }
            if !found.isEmpty { return found.map(\.model) }
        }
        return []
    }

    /// The name among `names` that a typed one means, or nil.
    public static func find(_ typed: String, among names: some Sequence<String>) -> String? {
        find(typed, among: names) { $0 }.first
    }

    private static func withoutTag(_ name: String) -> String {
        let (tag, name) = (":latest", String(name.trimmingSpaces))
        return name.lowercased().hasSuffix(tag) ? String(name.dropLast(tag.count)) : name
    }
}
