public import Checkpoints
public import Platform
import Primitives
import Wire

/// Finds and opens a model's GGUF, safetensors or tokenizer files, given a path.
public enum ModelFiles {
    /// Whether a file or directory exists at this path.
    public static func isThere(_ path: String) -> Bool {
        Files.isDirectory(path) || Files.byteCount(path) != nil
    }

    /// Opens a checkpoint. The path may name:
    ///
    /// - a GGUF file, any part of a split GGUF file, or a directory with a single GGUF model;
    /// - a Hugging Face directory, or one of its safetensors files;
    /// - a tokenizer alone: a directory without weights, or a `.json`, `.model` or `.tiktoken`
    ///   file. One with its standard name is read with the other files in its directory.
    ///
    /// Files are memory-mapped, not loaded. An error names the file and the position in it.
    public static func open(_ path: String) throws(DataError) -> Checkpoint {
        guard !ModelExport.isStore(path) else {
            throw DataError("\(path) is an exported model. Add it with bored model import.")
        }
        do {
            if Files.isDirectory(path) { return try openDirectory(path) }
            if path.hasSuffix(".safetensors") { return try openDirectory(Files.parent(of: path)) }
            if [".json", ".model", ".tiktoken"].contains(where: path.hasSuffix) {
                return try openTokenizer(path)
            }
            return try openGGUF(path)
        } catch let error as CheckpointError {
            throw DataError("Cannot read \(path) as a model. \(explained(error, at: path))")
        } catch let error as DataError {
            throw error
        } catch let error as SystemError {
            throw DataError("Cannot read \(path): \(error.reason).")
        } catch {
            throw DataError("\(path): \(error)")
        }
    }

    /// Describes why a checkpoint failed to open, with a hint based on the other files found at its
    /// path.
    private static func explained(_ error: CheckpointError, at path: String) -> String {
        let isFolder = Files.isDirectory(path)
        switch error {
        case .missingFile(let name, _):
            let names = Files.list(isFolder ? path : Files.parent(of: path))
            let hint = OtherFiles.hint(names, missing: name) ?? OtherFiles.hint(names)
            return "\(error)" + (hint.map { " " + $0 } ?? "")
        case .malformed(_, offset: 0, _, _) where !isFolder:
            return "\(OtherFiles.error(forNamed: Files.name(of: path)) ?? error)"
        default: return "\(error)"
        }
    }

    private static func isGGUF(_ name: String) -> Bool { name.lowercased().hasSuffix(".gguf") }

    /// The file names in a model directory, excluding sidecar metadata files.
    static func modelFiles(in folder: String) -> [String] {
        Files.list(folder).filter { !$0.hasPrefix(SafetensorsDirectory.companionStart) }
    }

    /// The existing files that make up the model at this path.
    static func parts(of path: String) -> [String] {
        guard Files.isDirectory(path) else {
            return ((try? parts(ofGGUF: path)) ?? [path]).filter { Files.byteCount($0) != nil }
        }
        return modelFiles(in: path).filter { name in
            SafetensorsDirectory.isWanted(name) || isGGUF(name)
        }.map { path + "/" + $0 }
    }

    private static func openDirectory(_ path: String) throws -> Checkpoint {
        let folder = path.hasSuffix("/") ? String(path.dropLast()) : path
        let ownName = folderName(path)
        var regions: [NamedRegion] = []
        for name in modelFiles(in: folder) where SafetensorsDirectory.isWanted(name) {
            // The Hugging Face cache may contain links to files that were never downloaded.
            guard Files.byteCount(folder + "/" + name) != nil else { continue }
            regions.append(
                NamedRegion(name: name, region: try MappedFile.open(folder + "/" + name)))
        }
        if !regions.contains(where: { $0.name.hasSuffix(".safetensors") }),
            let file = try onlyGGUF(in: folder)
        {
            return try openGGUF(file)
        }
        // List weights in unsupported formats too, so that an error can name them.
        regions += modelFiles(in: folder).filter { OtherFiles.isWeights($0) }.map {
            NamedRegion(name: $0, region: Region([]))
        }
        func addFile(_ name: String) throws {
            guard Files.byteCount(folder + "/" + name) != nil else { return }
            regions.append(
                NamedRegion(name: name, region: try MappedFile.open(folder + "/" + name)))
        }
        try addFile(SafetensorsDirectory.toolTemplateFile)
        let names = regions.map(\.name)
        if !names.contains(where: { $0.hasSuffix(".safetensors") }),
            names.contains(where: { SafetensorsDirectory.isVocabulary($0) })
        {
            return try SafetensorsDirectory.openVocabulary(regions, name: ownName)
        }
        let others = try SafetensorsDirectory.moduleFiles { name throws(CheckpointError) in
            try regions.first { $0.name == name }?.json()
        }
        for name in others { try addFile(name) }
        return try SafetensorsDirectory.open(regions, name: ownName)
    }

    /// The single GGUF file in a directory, or the first part of a split one; nil if there is none.
    /// Throws if the directory has several models.
    private static func onlyGGUF(in folder: String) throws -> String? {
        let files = modelFiles(in: folder).filter { name in
            // `mmproj` and `mtp` files hold a part of a model.
            isGGUF(name) && ProjectorName(name) == nil && !MTPFile.isOne(name)
                && (PartName(name).map { $0.number == 1 } ?? true)
        }
        guard files.count > 1 else { return files.first.map { folder + "/" + $0 } }
        throw DataError(
            "\(folder) contains \(files.count) models. Specify one, such as \(folder)/\(files[0]).")
    }

    private static func openTokenizer(_ path: String) throws -> Checkpoint {
        let name = Files.name(of: path)
        let standard = path.hasSuffix(".json") ? "tokenizer.json" : "tokenizer.model"
        let usual = SafetensorsDirectory.isTiktoken(name) ? name : standard
        var regions = [NamedRegion(name: usual, region: try MappedFile.open(path))]
        if name == usual {
            let folder = path.contains("/") ? String(path.dropLast(name.utf8.count + 1)) : "."
            let others = modelFiles(in: folder.isEmpty ? "/" : folder)
            for other in others where SafetensorsDirectory.isWanted(other) {
                guard other != usual, !other.hasSuffix(".safetensors") else { continue }
                regions.append(
                    NamedRegion(name: other, region: try MappedFile.open(folder + "/" + other)))
            }
        }
        return try SafetensorsDirectory.openVocabulary(regions, name: name)
    }

    private static func openGGUF(_ path: String) throws -> Checkpoint {
        let regions = try parts(ofGGUF: path).map { part in
            NamedRegion(name: Files.name(of: part), region: try MappedFile.open(part))
        }
        let (checkpoint, folder) = (try GGUF.open(regions), Files.parent(of: path))
        guard let name = MTPFile.name(for: regions[0].name, among: modelFiles(in: folder)),
            let region = try? MappedFile.open(folder + "/" + name)
        else { return checkpoint }
        return checkpoint.addingMTPLayer(from: NamedRegion(name: name, region: region))
            ?? checkpoint
    }

    /// All parts of the model that a GGUF file belongs to, in order. The count comes from the
    /// file's metadata, because a name such as `model-00001-of-00002.gguf` may survive a merge.
    private static func parts(ofGGUF path: String) throws -> [String] {
        let file = NamedRegion(name: Files.name(of: path), region: try MappedFile.open(path))
        let (index, count) = try GGUF.part(file)
        guard count > 1 else { return [path] }
        let folder = path.hasSuffix("/" + file.name) ? path.dropLast(file.name.utf8.count) : ""
        guard let name = PartName(file.name), name.count == count, name.number == index + 1 else {
            return try renamedParts(of: file, count: count, in: String(folder))
        }
        return try (1...count).map { number in
            let part = name.name(ofPart: number)
            guard Files.byteCount(folder + part) != nil else {
                throw CheckpointError.missingFile(name: part, wantedBy: file.name)
            }
            return folder + part
        }
    }

    /// Finds the parts of a renamed split file: the GGUF files in its directory that declare the
    /// same part count. Throws if a part is missing or duplicated.
    private static func renamedParts(
        of file: NamedRegion, count: Int, in folder: String
    ) throws -> [String] {
        var paths: [Int: [String]] = [:]
        for name in modelFiles(in: folder.isEmpty ? "." : folder) where isGGUF(name) {
            let other = NamedRegion(name: name, region: try MappedFile.open(folder + name))
            guard let part = try? GGUF.part(other), part.count == count else { continue }
            paths[part.index, default: []].append(folder + name)
        }
        return try (0..<count).map { index in
            guard let found = paths[index], found.count == 1 else {
                throw CheckpointError.missingFile(
                    name: "part \(index + 1) of \(count) (with its original file name)",
                    wantedBy: file.name)
            }
            return found[0]
        }
    }
}
