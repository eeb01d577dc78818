public import Checkpoints
import Foundation
public import JSON
import TestFigures
public import Testing

/// The small models that `make reference-models` creates, and the results that other
/// implementations computed for them. `Scripts/reference/reference_set.py` describes the layout.
public enum ReferenceModels {
    private static let generated =
        #filePath.replacing("Tests/TestModels/ReferenceModels.swift", with: "")
        + ".build/reference-models"

    /// The directory of the reference models: `BORED_REFERENCE`, or else the generated one.
    public static let folder = ProcessInfo.processInfo.environment["BORED_REFERENCE"] ?? generated

    /// The directories of the models that `Scripts/reference/reference_models.py` creates, one for
    /// each architecture. They are in `BORED_MADE_MODELS`, or else among the generated models.
    public static let architectures: [String] = {
        let path =
            ProcessInfo.processInfo.environment["BORED_MADE_MODELS"] ?? generated + "/architectures"
        let names = (try? FileManager.default.contentsOfDirectory(atPath: path)) ?? []
        return names.sorted().map { path + "/" + $0 }
    }()

    /// The paths of the published chat templates that come with llama.cpp's source.
    public static let chatTemplates: [String] = {
        let path: String = generated.dropLast("models".count) + "tools/llama.cpp/models/templates"
        let names = (try? FileManager.default.contentsOfDirectory(atPath: path)) ?? []
        return names.filter { $0.hasSuffix(".jinja") }.sorted().map { path + "/" + $0 }
    }()

    /// Whether a file or directory exists among the reference models.
    public static func contains(_ path: String) -> Bool {
        FileManager.default.fileExists(atPath: folder + "/" + path)
    }

    /// The sorted, relative paths of the reference models' GGUF files. Those of `architectures`,
    /// `drafters`, `folded`, `rerankers` and `vision` are separate sets, and are left out. So is a
    /// file that has only an MTP layer.
    public static func ggufFiles() throws -> [String] {
        try FileManager.default.subpathsOfDirectory(atPath: folder + "/")
            .filter { path in
                let others = ["architectures/", "drafters/", "folded/", "rerankers/", "vision/"]
                return path.hasSuffix(".gguf") && !others.contains(where: path.hasPrefix)
                    && !path.contains("/mtp-")
            }.sorted()
    }

    /// Reads a file of the reference models.
    public static func bytes(_ path: String) throws -> [UInt8] {
        Array(try Data(contentsOf: URL(filePath: folder + "/" + path)))
    }

    /// Parses a JSON file of the reference models.
    public static func json(_ path: String) throws -> JSONValue {
        try JSONValue(parsing: bytes(path))
    }

    /// Decodes a JSON file of the reference models as a `Decodable` type.
    public static func decode<Value: Decodable>(_ type: Value.Type, _ path: String) throws -> Value
    {
        try JSONDecoder().decode(type, from: Data(bytes(path)))
    }

    /// Opens a reference model from its GGUF file or its Hugging Face directory.
    public static func checkpoint(_ path: String) throws -> Checkpoint {
        try path.hasSuffix(".gguf") ? gguf(path) : directory(path)
    }

    /// Opens a reference model's GGUF file.
    public static func gguf(_ path: String) throws -> Checkpoint {
        let name = URL(filePath: path).lastPathComponent
        return try GGUF.open(NamedRegion(name: name, region: Region(bytes(path))))
    }

    /// Opens a reference model's Hugging Face directory, leaving out the files named in `without`
    /// and adding files given as name and text.
    public static func directory(
        _ path: String, without: [String] = [], adding texts: [(String, String)] = [],
        name: String = "reference"
    ) throws -> Checkpoint {
        let names = try FileManager.default.contentsOfDirectory(atPath: folder + "/" + path)
        let files = try names.sorted()
            .filter { SafetensorsDirectory.isWanted($0) && !without.contains($0) }
            .map { NamedRegion(name: $0, region: Region(try bytes(path + "/" + $0))) }
        let added = texts.map { NamedRegion(name: $0.0, region: Region(Array($0.1.utf8))) }
        return try SafetensorsDirectory.open(files + added, name: name)
    }
}

extension Trait where Self == ConditionTrait {
    /// Skips a test if the reference models are missing.
    public static var reference: Self {
        .slow(
            requiring: ReferenceModels.contains("reference"),
            "needs models in \(ReferenceModels.folder): make reference-models")
    }

    /// Skips a test if the reference models have no drafters, as the fixed set has none.
    public static var referenceDrafters: Self {
        .slow(
            requiring: ReferenceModels.contains("drafters"),
            "needs \(ReferenceModels.folder)/drafters: make reference-models")
    }
}
