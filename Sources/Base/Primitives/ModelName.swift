/// Matches model names as users type them. `Qwen3`, ` qwen3` and `QWEN3` are the same name, and so
/// is Ollama's `qwen3:latest`.
public enum ModelName {
    /// Normalizes a model name by lowercasing it and trimming surrounding whitespace.
    public static func folded(_ name: String) -> String { name.trimmingSpaces.lowercased() }

    /// Returns the models whose name equals the one that a user typed, or failing that, matches it
    /// apart from case, surrounding whitespace or a `:latest` tag. The result is empty if nothing
    /// matches, and has several models if they share a name.
    ///
    /// - Parameter nameOf: returns a model's name as its owner wrote it, which is the form to
    ///   display.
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

    /// Returns the model name in `names` that matches what a user typed, or nil.
    public static func find(_ typed: String, among names: some Sequence<String>) -> String? {
        find(typed, among: names) { $0 }.first
    }

    /// Like `find(_:among:by:)`, but a model also goes by the repository that it came from.
    public static func find<Model>(
        _ typed: String, among models: [Model], by nameOf: (Model) -> String,
        origin originOf: (Model) -> String
    ) -> [Model] {
        let named = find(typed, among: models, by: nameOf)
        guard named.isEmpty, let origin = origin(typed) else { return named }
        return models.filter { originOf($0) == origin }
    }

    /// The one spelling of a Hugging Face repository, with any tag. Nil for other names, and for
    /// other URLs, which may contain a secret.
    public static func origin(_ source: String) -> String? {
        var name = folded(withoutTag(source))
        for prefix in ["hf://", "https://huggingface.co/", "huggingface.co/", "hf.co/"]
        where name.hasPrefix(prefix) {
            name.removeFirst(prefix.count)
        }
        let isURL = name.hasPrefix("http") && name.prefix { $0 != "/" }.hasSuffix(":")
        let isRepository = name.contains("/") && !isURL && !name.contains("?")
        return isRepository && name.utf8.count <= Limits.modelOriginByteCount ? name : nil
    }

    private static func withoutTag(_ name: String) -> String {
        let (tag, name) = (":latest", String(name.trimmingSpaces))
        return name.lowercased().hasSuffix(tag) ? String(name.dropLast(tag.count)) : name
    }
}
