import Glibc
import Identity
import Platform
import Primitives
import Wire

/// How people call a model besides the name in its files: by the file that they imported.
extension ModelFiles {
    /// What is remembered of the file or folder that a model came from.
    public struct Source: Hashable, Sendable {
        /// The name of the file without `.gguf`, or that of the folder.
        public let name: String
        /// Changes when one of its files does.
        fileprivate let mark: Digest

        /// Nil if there is nothing at this path.
        public init?(_ path: String) {
            let path = path.hasSuffix(".safetensors") ? Files.parent(of: path) : path
            let parts = ModelFiles.parts(of: path)
            let stamps = parts.compactMap { part in
                Files.stamp(part).map { stamp in
                    "\(Files.name(of: part)) \(stamp.byteCount) \(stamp.seconds) "
                        + "\(stamp.nanoseconds)"
                }
            }
            guard !stamps.isEmpty else { return nil }
            mark = Digest.of(Array(stamps.joined(separator: "\n").utf8), for: .chunk)
            let name = ModelFiles.folderName(path)
            self.name = name.hasSuffix(".gguf") ? String(name.dropLast(5)) : name
        }

        fileprivate init?(text: String) {
            let lines = text.split(separator: "\n")
            guard lines.count == 2, let mark = Bytes32(hexadecimal: lines[1]) else { return nil }
            name = String(lines[0])
            self.mark = Digest(mark)
        }

        fileprivate var text: String { "\(name)\n\(mark)\n" }
    }

    /// The name of a file or folder, also of `.` and `..`. A folder of a hub's cache has the name
    /// of its repository, and not that of the snapshot.
    static func folderName(_ path: String) -> String {
        var name = Files.name(of: path)
        // The buffer belongs to the call, which allocates it, and is freed here.
        guard let real = unsafe realpath(path.isEmpty ? "." : path, nil) else { return name }
        defer { unsafe free(real) }
        let parts = unsafe String(cString: real).split(separator: "/").map { String($0) }
        if ["", ".", ".."].contains(name) { name = parts.last ?? "" }
        guard parts.count > 2, parts[parts.count - 2] == "snapshots", Files.isDirectory(path),
            let mark = parts[parts.count - 3].ranges(of: "--").last
        else { return name }
        return String(parts[parts.count - 3][mark.upperBound...])
    }
}

extension EmbeddedModel {
    /// Whether somebody who typed this means it.
    public static func isMeant(by typed: String) -> Bool {
        ModelName.find(typed, among: [name]) != nil
    }
}

extension ModelStore {
    /// Marks a model as imported by hand, and where it came from. The file's contents are of no
    /// use to versions that only look whether it is there.
    func markKept(_ digest: Digest, _ source: ModelFiles.Source?) throws(DataError) {
        try markKept(digest)
        guard let source else { return }
        try attempt { () throws(SystemError) in
            try Files.write(Array(source.text.utf8), to: sourceMark(digest), isDurable: false)
        }
    }

    private func sourceMark(_ digest: Digest) -> String { "\(path)/manifests/\(digest).kept" }

    private func source(of model: StoredModel) -> ModelFiles.Source? {
        let limit = Limits.modelNameByteCount + 512
        guard let bytes = try? Files.read(sourceMark(model.manifest.digest), limit: limit) else {
            return nil
        }
        return ModelFiles.Source(text: String(decoding: bytes, as: UTF8.self))
    }

    /// Whole models that were imported from a file or folder of this name, with its ending or
    /// without.
    public func models(fromFile name: String) -> [StoredModel] {
        let (ending, name) = (".gguf", String(name.trimmingSpaces))
        let plain = name.lowercased().hasSuffix(ending) ? String(name.dropLast(ending.count)) : name
        let imported = models().compactMap { model in
            model.isReadable ? source(of: model).map { (model: model, name: $0.name) } : nil
        }
        return ModelName.find(plain, among: imported) { $0.name }.map(\.model)
    }

    /// The name of a model as its owner wrote it, where the store or the program has the one that
    /// was typed; else the typed one, without the blanks around it.
    public func writtenName(of typed: String) -> String {
        let names = models().map(\.manifest.name) + [EmbeddedModel.name]
        return ModelName.find(typed, among: names) ?? String(typed.trimmingSpaces)
    }

    /// The model that was imported from these very files, unless they have changed since.
    public func model(from source: ModelFiles.Source) -> StoredModel? {
        models().first { $0.isReadable && $0.hasAllPieces && self.source(of: $0) == source }
    }
}

// MARK: names that a model can have

extension ModelStore {
    /// Whether a name can be used on the command line: it must not look like an option or a path.
    public static func isUsableName(_ name: String) -> Bool {
        (1...Limits.modelNameByteCount).contains(name.utf8.count) && plain(name) == name
            && !name.contains("/") && !name.hasPrefix("-") && !name.hasPrefix(".")
            && ![".gguf", ".json", ".model"].contains { name.hasSuffix($0) }
    }

    /// The name in a model's file, without what makes it unusable; may be empty.
    static func usableName(_ name: String) -> String {
        let plain = plain(name).map { $0 == "/" ? "-" : $0 }.drop { $0 == "-" || $0 == "." }
        var cut = cut(String(plain))
        for ending in [".gguf", ".json", ".model"] where cut.hasSuffix(ending) {
            cut.removeLast(ending.count)
        }
        return cut
    }

    /// Without control characters, which a terminal would interpret.
    static func plain(_ text: String) -> String {
        String(
            String.UnicodeScalarView(
                text.unicodeScalars.filter { $0.properties.generalCategory != .control }))
    }

    /// The text up to `Limits.modelNameByteCount` bytes of UTF-8, between characters.
    static func cut(_ text: String) -> String {
        var text = text
        while text.utf8.count > Limits.modelNameByteCount { text.removeLast() }
        return text
    }
}
