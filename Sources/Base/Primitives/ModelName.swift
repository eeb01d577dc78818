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

    /// The models that a word means, which is the same wherever a model can be named. It is a name,
    /// or else a repository, another spelling of one, or the start of a digest.
    public static func find<Model>(
        _ typed: String, among models: [Model], by nameOf: (Model) -> String,
        origin originOf: (Model) -> String = { _ in "" },
        aliases aliasesOf: (Model) -> [String] = { _ in [] }, digest digestOf: (Model) -> String
    ) -> [Model] {
        var found = find(typed, among: models, by: nameOf)
        let origin = origin(typed)
        if found.isEmpty, let origin { found = models.filter { originOf($0) == origin } }
        if found.isEmpty {
            found = models.filter { find(origin ?? typed, among: aliasesOf($0)) != nil }
        }
        return found.isEmpty ? models.filter { selects(typed, digest: digestOf($0)) } : found
    }

    /// Whether a word could be a digest, or enough of its start to select it.
    public static func isDigest(_ typed: String) -> Bool {
        let digits = folded(typed)
        return digits.count >= 8 && digits.allSatisfy(\.isHexDigit)
    }

    public static func selects(_ typed: String, digest: String) -> Bool {
        isDigest(typed) && digest.hasPrefix(folded(typed))
    }

    /// A Hugging Face name without the site in front of it.
    public static func withoutSite(_ source: String) -> String {
        var name = String(source.trimmingSpaces)
        let sites = ["huggingface.co/", "hf.co/"]
        for prefix in ["hf://models/", "hf://"] + sites.map({ "https://" + $0 }) + sites
        where name.lowercased().hasPrefix(prefix) {
            name.removeFirst(prefix.count)
        }
        return name
    }

    /// The one spelling of a Hugging Face repository, with any tag. Nil for other names, and for
    /// other URLs, which may contain a secret.
    public static func origin(_ source: String) -> String? {
        let name = folded(withoutSite(withoutTag(source)))
        let isURL = name.hasPrefix("http") && name.prefix { $0 != "/" }.hasSuffix(":")
        let isRepository = name.contains("/") && !isURL && !name.contains("?")
        return isRepository && name.utf8.count <= Limits.modelOriginByteCount ? name : nil
    }

    private static func withoutTag(_ name: String) -> String {
        let (tag, name) = (":latest", String(name.trimmingSpaces))
        return name.lowercased().hasSuffix(tag) ? String(name.dropLast(tag.count)) : name
    }
}
