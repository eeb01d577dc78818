import Glibc
import JSON
import Platform
import Primitives

/// A model that Ollama has on this computer. Its files are never modified.
public struct OllamaModel: Sendable {
    /// The name as `ollama list` shows it, without `:latest`.
    public let name: String
    /// The path of each of the manifest's layers by its kind, such as `model` or `projector`. A
    /// file is named after its hash.
    public let files: [String: String]

    static func folders(_ environment: (String) -> String?) -> [String] {
        [environment("OLLAMA_MODELS"), environment("HOME").map { $0 + "/.ollama/models" }]
            .compactMap { $0 }
            // The directories of Ollama's system service.
            + ["/usr/share/ollama/.ollama/models", "/var/lib/ollama"]
    }

    /// Looks up `MODEL[:TAG]` or `USER/MODEL[:TAG]`, from whichever registry it came.
    public init?(_ typed: String, environment: (String) -> String?) {
        let parts = typed.trimmed.split(separator: ":").map(String.init)
        let words = parts.first?.split(separator: "/").map(String.init) ?? []
        guard parts.count <= 2, (1...2).contains(words.count) else { return nil }
        let tag = parts.dropFirst().first ?? "latest"
        let place = Array((["library"] + words).suffix(2)) + [tag]
        for folder in Self.folders(environment) {
            // Since 0.40, the older tree has only copies, of some of the models.
            let manifests = ["manifests-v2", "manifests"].lazy.flatMap {
                Self.paths(to: place, under: "\(folder)/\($0)")
            }
            guard let layers = manifests.compactMap({ Self.layers(at: $0, in: folder) }).first
            else { continue }
            let pairs = layers.compactMap { layer -> (String, String)? in
                guard let kind = layer["mediaType"]?.string?.split(separator: ".").last,
                    let path = Self.blob(of: layer, in: folder)
                else { return nil }
                return (String(kind), path)
            }
            name = (parts[0] + (tag == "latest" ? "" : ":" + tag)).lowercased()
            files = Dictionary(pairs) { first, _ in first }
            return
        }
        return nil
    }

    /// The names of all of Ollama's models, spelled as `name` is.
    public static func names(environment: (String) -> String?) -> [String] {
        let trees = folders(environment).flatMap { [$0 + "/manifests-v2", $0 + "/manifests"] }
        return trees.flatMap { paths(to: [nil, nil, nil], under: $0) }.map { path in
            let words = Array(path.lowercased().split(separator: "/").suffix(3))
            return (words[0] == "library" ? "" : words[0] + "/") + words[1]
                + (words[2] == "latest" ? "" : ":" + words[2])
        }
    }

    /// The manifests with these path components below any registry, whatever their case. Nil
    /// matches any.
    private static func paths(to place: [String?], under tree: String) -> [String] {
        // What Ollama has from Hugging Face is found by its hash, and updated from there.
        let registries = Files.list(tree).filter { !ModelName.withoutSite($0 + "/").isEmpty }
        return place.reduce(registries.map { "\(tree)/\($0)" }) { paths, word in
            paths.flatMap { path in
                Files.list(path).filter { $0.lowercased() == (word ?? $0).lowercased() }.map {
                    path + "/" + $0
                }
            }
        }
    }

    /// The layers of a manifest. A list of manifests, one for each of Ollama's runners, stands for
    /// the downloaded one that has a GGUF file, preferably in llama.cpp's layout.
    private static func layers(at path: String, in folder: String) -> [JSONValue]? {
        func read(_ path: String?) -> JSONValue? {
            path.flatMap(Files.smallText).flatMap { try? JSONValue(parsing: Array($0.utf8)) }
        }
        let manifest = read(path)
        guard let list = manifest?["manifests"]?.array else { return manifest?["layers"]?.array }
        let preferred = list.filter { $0["runner"]?.string == "llamacpp" }
        let found = (preferred + list).compactMap {
            read(blob(of: $0, in: folder))?["layers"]?.array
        }
        return found.first { layers in
            layers.contains { layer in
                layer["mediaType"]?.string?.hasSuffix(".model") == true
                    && blob(of: layer, in: folder).flatMap(Files.byteCount) != nil
            }
        } ?? found.first
    }

    private static func blob(of entry: JSONValue, in folder: String) -> String? {
        let digest = entry["digest"]?.string.flatMap { FileDigest(String($0.suffix(64))) }
        return digest.map { "\(folder)/blobs/sha256-\($0.digits)" }
    }

    /// Throws unless every file has the hash that it is named after.
    public func verify() throws {
        for path in files.values.sorted() {
            guard let digest = FileDigest(String(path.suffix(64))) else { continue }
            let file = try File(path, O_RDONLY)
            let byteCount = Int(try file.byteCount)
            var hash = try LeadingHash(digest, byteCount: byteCount)
            while hash.add(from: file, upTo: byteCount) {}
            let digits = hash.digits()
            guard digits == digest.digits else {
                throw DownloadError(
                    "Ollama's \(name) is damaged: \(path) doesn't match its checksum. Remove the "
                        + "model with ollama rm, and get it again.")
            }
        }
    }

    /// The Modelfile's parameters as a JSON object, under the names of `generation_config.json`.
    public var parameters: String? {
        files["params"].flatMap(Files.smallText)?.replacing(
            "\"repeat_penalty\"", with: "\"repetition_penalty\"")
    }

    /// The parts of the Modelfile that would change responses, and that an import leaves out.
    public var unusedParts: [String] {
        let json = parameters.flatMap { try? JSONValue(parsing: Array($0.utf8)) }
        let used = ["temperature", "top_k", "top_p", "min_p", "repetition_penalty"]
        // The others size Ollama's buffers and threads, or are the end tokens of its template.
        let harmless = ["stop", "use_mmap", "use_mlock", "main_gpu"]
        let unused = (json?.object?.keys ?? []).filter {
            !(used + harmless).contains($0) && ($0 == "num_predict" || !$0.hasPrefix("num_"))
        }
        return [("system", "SYSTEM"), ("messages", "MESSAGE")].filter { files[$0.0] != nil }
            .map(\.1) + unused.filter(\.isPlain).prefix(16).map { "PARAMETER " + $0 }
    }
}
