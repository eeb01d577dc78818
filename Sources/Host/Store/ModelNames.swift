import Glibc
import Identity
import Platform
import Primitives
import Wire

/// Lets users refer to a model by the file they imported, as well as by the name in its metadata.
extension ModelFiles {
    /// The name and fingerprint of the file or directory that a model was imported from.
    public struct Source: Hashable, Sendable {
        /// The name of the file (without `.gguf`) or directory that a model was imported from.
        public let name: String
        /// A hash of the names, sizes and modification times of the files that a model was imported
        /// from.
        fileprivate let mark: Digest

        /// Records the name and fingerprint of the model files at a path; nil if there are none.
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

    /// The name of a file or directory, with `.` and `..` resolved. A snapshot in the Hugging Face
    /// cache is named after its repository.
    static func folderName(_ path: String) -> String {
        var name = Files.name(of: path)
        // realpath allocates the buffer, and it is freed here.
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
    /// Whether a model name typed by the user refers to the small model built into the executable.
    public static func isMeant(by typed: String) -> Bool {
        ModelName.find(typed, among: [name]) != nil
    }
}

extension ModelStore {
    /// Marks a stored model as manually imported, and records in the marker file which files it
    /// came from. Versions of the program that only test whether the marker exists ignore its
    /// contents.
    func markKept(_ digest: Digest, _ source: ModelFiles.Source?) throws(DataError) {
        try markKept(digest)
        guard let source else { return }
        try attempt { () throws(SystemError) in
            try Files.write(
                Array(source.text.utf8), to: sourceMark(digest), mode: .inherited, isDurable: false)
        }
    }

    private func sourceMark(_ digest: Digest) -> String { "\(path)/manifests/\(digest).kept" }

    func source(of model: StoredModel) -> ModelFiles.Source? {
        let limit = Limits.modelNameByteCount + 512
        guard let bytes = try? Files.read(sourceMark(model.manifest.digest), limit: limit) else {
            return lender?.source(of: model)
        }
        return ModelFiles.Source(text: String(decoding: bytes, as: UTF8.self))
    }

    /// The stored models that were imported from a file or directory of the given name, with or
    /// without `.gguf`.
    public func models(fromFile name: String) -> [StoredModel] {
        let (ending, name) = (".gguf", String(name.trimmingSpaces))
        let plain = name.lowercased().hasSuffix(ending) ? String(name.dropLast(ending.count)) : name
        let imported = models().compactMap { model in
            model.isReadable ? source(of: model).map { (model: model, name: $0.name) } : nil
        }
        return Self.withoutSuperseded(
            ModelName.find(plain, among: imported) { $0.name }.map(\.model))
    }

    /// The stored models that match a name or digest, or else those imported from the file at that
    /// path.
    public func models(meantBy name: String) -> [StoredModel] {
        let found = model(pulledFrom: name).map { [$0] } ?? models(matching: name)
        return found.isEmpty ? models(fromFile: name) : found
    }

    /// The canonical spelling of a typed model name if it matches a stored or embedded model;
    /// otherwise the typed name with surrounding spaces trimmed.
    public func writtenName(of typed: String) -> String {
        let names = models().map(\.manifest.name) + [EmbeddedModel.name]
        return ModelName.find(typed, among: names) ?? String(typed.trimmingSpaces)
    }

    /// The stored model that was imported from the given source files; nil if there is none or the
    /// files have changed since.
    ///
    /// - Parameter needsVision: whether only a model with a vision encoder counts.
    public func model(from source: ModelFiles.Source, needsVision: Bool = false) -> StoredModel? {
        let found = models().filter {
            $0.isReadable && $0.hasAllPieces && self.source(of: $0) == source
                && (!needsVision || $0.manifest.visionIndex != nil)
        }
        return Self.withoutSuperseded(found).first
    }

    /// Drops the stored models that another one in the list supersedes.
    private static func withoutSuperseded(_ models: [StoredModel]) -> [StoredModel] {
        models.filter { model in !models.contains { $0.manifest.digest == model.supersededBy } }
    }
}

// MARK: valid model names

extension ModelStore {
    /// Whether a model name can be used on the command line: it must not look like an option or a
    /// path.
    public static func isUsableName(_ name: String) -> Bool {
        (1...Limits.modelNameByteCount).contains(name.utf8.count) && plain(name) == name
            && !name.contains("/") && !name.hasPrefix("-") && !name.hasPrefix(".")
            && ![".gguf", ".json", ".model"].contains { name.hasSuffix($0) }
    }

    /// Sanitizes the name from a model's metadata for use on the command line. May return "".
    public static func usableName(_ name: String) -> String {
        let plain = plain(name).map { $0 == "/" ? "-" : $0 }.drop { $0 == "-" || $0 == "." }
        var cut = cut(String(plain))
        for ending in [".gguf", ".json", ".model"] where cut.hasSuffix(ending) {
            cut.removeLast(ending.count)
        }
        return cut
    }

    /// Strips control characters, which a terminal would interpret.
    static func plain(_ text: String) -> String {
        String(
            String.UnicodeScalarView(
                text.unicodeScalars.filter { $0.properties.generalCategory != .control }))
    }

    /// Truncates a model's name or license to the length limit for model names, in bytes of UTF-8,
    /// at a character boundary.
    static func cut(_ text: String) -> String {
        var text = text
        while text.utf8.count > Limits.modelNameByteCount { text.removeLast() }
        return text
    }
}
