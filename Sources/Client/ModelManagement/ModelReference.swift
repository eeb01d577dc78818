public import Store

/// Tells the ways of naming a model apart: a stored model's name, a path, or a name to download.
public enum ModelReference {
    /// Whether a word can only be a file path, not the name of a stored model.
    public static func isPath(_ word: String) -> Bool {
        word.contains("/") || word == "." || word == ".."
            || [".gguf", ".json", ".model"].contains { word.hasSuffix($0) }
    }

    /// Whether a word can only be a local path, not a model to download.
    public static func isFile(_ word: String) -> Bool {
        ["/", "./", "../", "~/"].contains { word.hasPrefix($0) } || word == "." || word == ".."
            || word.split(separator: "/").count < 2 && ModelFiles.isThere(word)
    }
}

extension ModelStore {
    /// Finds a model by name, digest prefix or original file name. Returns nil if there is no
    /// match, and throws if there are several.
    public func uniqueModel(matching word: String) throws(ModelManagementError) -> StoredModel? {
        let found = models(meantBy: word)
        guard found.count < 2 else { throw .ambiguousName(word, matchCount: found.count) }
        return found.first
    }
}
