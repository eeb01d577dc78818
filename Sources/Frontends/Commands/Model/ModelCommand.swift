import Chats
import Checkpoints
import Circle
import Identity
import JSON
import ModelManagement
import Platform
import Primitives
import Store
import Transformers
import Wire

/// `bored model import`: imports a model file or directory into the store.
enum ImportCommand: ModelManagingCommand {
    static let specification = CommandSpecification(
        "model import", "import a GGUF file or a safetensors directory into the store",
        operands: "PATH", operandCount: 1...1,
        options: [
            .init("name", .value("NAME"), "model name (default: the name in the file)"),
            .adapter, .projector, .textOnly, .compatible, .spread, .data, .service, .config, .json,
        ],
        notes: [
            "example: sudo bored model import my-model.gguf --service",
            "A model that can see is imported with its vision encoder, if that is supported.",
            "With --adapter, PATH may also be a stored model, and --name is required.",
            "With --service, which requires sudo, the installed service starts serving the model.",
        ])

    static func manage(_ settings: Settings) throws -> Int32 {
        let target = try TargetDirectory(settings, isForChanges: true)
        let importer = try settings.importer(into: target, isDownload: false)
        try requireUsableName(settings)
        let model = try importer.importModel(settings.operands[0])
        try report(model, in: target, settings, command: "import")
        return 0
    }

    static func requireUsableName(_ settings: Settings) throws {
        guard let name = settings.string("name"), !ModelStore.isUsableName(name) else { return }
        throw UsageError(
            "--name takes 1 to \(Limits.modelNameByteCount) bytes without '/' or control "
                + "characters. It must not start with '-' or '.', or end in .gguf, .json or "
                + ".model.")
    }

    /// Prints the summary of a finished model import, and makes the installed service serve the
    /// model if it was imported with `--service`.
    ///
    /// - Parameter command: the `bored model` subcommand that would add the model to the service.
    static func report(
        _ model: ImportedModel, in target: TargetDirectory, _ settings: Settings, command: String
    ) throws {
        switch model.origin {
        case .files(let checkpoint):
            report(model.manifest, from: checkpoint, since: model.start, settings)
            try offer(model.manifest, in: target, settings, command: command)
        case .merge(let merged, let adapter, let hasTokenizer, let baseFiles):
            for note in MergeReport.notes(on: merged, of: adapter, hasTokenizer: hasTokenizer) {
                Console.note("(\(TerminalText.shown(note)))")
            }
            MergeReport.print(model.manifest, of: merged, since: model.start, settings)
            try offer(
                model.manifest, in: target, settings, command: baseFiles == nil ? nil : command)
            baseFiles?.warnAboutTokenizer()
        }
    }

    private static func report(
        _ manifest: ModelManifest, from checkpoint: Checkpoint, since start: Instant,
        _ settings: Settings
    ) {
        checkpoint.warnAboutTokenizer()
        let conversions = checkpoint.conversions(keepsMXFP4: manifest.version > 1)
        if settings.wantsJSON {
            var line = JSONLine(manifest)
            line.add("conversions", conversions.map(object))
            line.add("acceptsImages", manifest.visionIndex != nil)
            Console.line(line.text)
        } else {
            for conversion in conversions { Console.line(sentence(conversion)) }
            if let index = manifest.visionIndex {
                let file = checkpoint.projector.map { " from \(TerminalText.shown($0.name))" } ?? ""
                Console.line(
                    "vision encoder included\(file), \(size(manifest.pieces[index].byteCount))")
            }
            Console.line(summary(of: manifest, since: start))
            if (try? ModelShape(decoding: manifest.shape))?.isReranker == true {
                Console.note("This model is a reranker. Use it with bored rerank or /v1/rerank.")
            }
        }
    }

    /// The last line of an import's summary: the model's name, digest and size, and the time taken.
    static func summary(of manifest: ModelManifest, since start: Instant) -> String {
        let time = decimal(SystemClock.now().since(start).seconds, 1)
        let byteCount = manifest.pieces.reduce(UInt64(0)) { $0 + $1.byteCount }
        return "\(manifest.name) \(manifest.digest): \(manifest.layerCount) layers, "
            + "\(size(byteCount)), in \(time) s"
    }

    /// Makes the installed service serve a model that was imported with `--service`, and otherwise
    /// says how to do that.
    ///
    /// - Parameter command: the `bored model` subcommand that would add the model to the service,
    ///   or nil if the service's store lacks what that command needs.
    private static func offer(
        _ manifest: ModelManifest, in target: TargetDirectory, _ settings: Settings,
        command: String?
    ) throws {
        let variants = try target.change { ModelStore(in: $0).variants(of: manifest) }
        for variant in variants {
            Console.note(
                "(The name now means this model. The earlier import, \(variant.short), shares its "
                    + "layers and stays available by that digest. Restart bored node and bored "
                    + "serve to switch.)")
        }
        if target.isOfService {
            try target.serve(manifest, replacing: variants)
        } else if let command, !settings.wantsJSON, settings.string("data") == nil,
            TargetDirectory.isServiceHere
        {
            let values = ["name", "mmproj", "adapter"].flatMap { option in
                settings.string(option).map { ["--" + option, $0] } ?? []
            }
            let flags = ["compatible", "text-only"].filter(settings.flag).map { "--" + $0 }
            let words = ["model", command, settings.operands[0]] + values + flags + ["--service"]
            Console.note(
                "Only your own commands, such as bored chat, can use this model. To add it to the "
                    + "web UI, run: \(TargetDirectory.commandForRoot(words))")
        }
    }

    /// A sentence that tells the user how a model import converted the weight matrices of one data
    /// type, and whether it rounded them.
    private static func sentence(_ conversion: Conversion) -> String {
        let (from, to) = (conversion.from.rawValue, conversion.to.rawValue)
        let count =
            "\(conversion.tensorCount) \(from) "
            + (conversion.tensorCount == 1 ? "matrix" : "matrices")
        if from == to { return "\(count) kept unchanged" }
        return "\(count) converted to \(to), "
            + (conversion.isExact ? "losslessly" : "with rounding")
    }

    private static func object(_ conversion: Conversion) -> JSONLine {
        var line = JSONLine()
        line.add("from", conversion.from.rawValue)
        line.add("to", conversion.to.rawValue)
        line.add("matrices", conversion.tensorCount)
        line.add("exact", conversion.isExact)
        return line
    }
}

extension JSONLine {
    /// Begins the JSON summary of an imported model.
    init(_ manifest: ModelManifest) {
        self.init()
        add("name", manifest.name)
        add("digest", manifest.digest.description)
        add("layers", manifest.layerCount)
        add("bytes", Int(manifest.pieces.reduce(UInt64(0)) { $0 + $1.byteCount }))
    }
}

/// `bored model list`: lists the models in the store.
enum ListCommand: Command {
    static let specification = CommandSpecification(
        "model list", "list the models in the store", options: [.data, .service, .config, .json])

    static func run(_ settings: Settings) throws -> Int32 {
        let models = try TargetDirectory(settings).models()
        if settings.wantsJSON {
            for model in models {
                let manifest = model.manifest
                var line = JSONLine()
                line.add("name", manifest.name)
                line.add("digest", manifest.digest.description)
                line.add("license", manifest.license)
                line.add("layers", manifest.layerCount)
                line.add("bytes", Int(manifest.pieces.reduce(UInt64(0)) { $0 + $1.byteCount }))
                line.add("pieces", manifest.pieces.count)
                line.add("piecesHere", model.isComplete.count { $0 })
                line.add("kind", ModelTraits(manifest, chatTemplate: nil).kind)
                line.add("acceptsImages", manifest.visionIndex != nil)
                if let other = model.supersededBy { line.add("supersededBy", other.description) }
                Console.line(line.text)
            }
            return 0
        }
        let header = [
            ["name", "digest", "layers", "size", "local pieces", "license", "kind", "images"]
        ]
        let rows = models.map { model in
            let manifest = model.manifest
            return [
                manifest.name, manifest.digest.short, "\(manifest.layerCount)",
                size(manifest.pieces.reduce(UInt64(0)) { $0 + $1.byteCount }),
                "\(model.isComplete.count { $0 }) of \(manifest.pieces.count)",
                manifest.license.isEmpty ? "-" : manifest.license,
                ModelTraits(manifest, chatTemplate: nil).kind,
                manifest.visionIndex == nil ? "no" : "yes",
            ]
        }
        for line in columns(header + rows) { Console.line(line) }
        for model in models {
            guard let other = model.supersededBy else { continue }
            Console.note(
                "(The name \(model.manifest.name) means \(other.short). "
                    + "\(model.manifest.digest.short) shares its layers.)")
        }
        if settings.string("data") == nil, !settings.flag("service"), TargetDirectory.isServiceHere
        {
            Console.note("(For the installed service's models, run: bored model list --service)")
        }
        return 0
    }
}

/// `bored model remove`: removes a model, and the data that only that model uses, from the store.
enum RemoveCommand: Command {
    static let specification = CommandSpecification(
        "model remove", "remove a model from the store", operands: "NAME", operandCount: 1...1,
        options: [.data, .service, .config, .json])

    static func run(_ settings: Settings) throws -> Int32 {
        let target = try TargetDirectory(settings, isForChanges: true)
        let name = settings.operands[0]
        let model = try target.change { directory in
            guard let model = try ModelStore(in: directory).model(named: name) else {
                let list = "bored model list" + (target.isOfService ? " --service" : "")
                throw CommandError("Model '\(name)' is not in the store. See \(list).")
            }
            return model
        }
        // A name stands for all imports of a model, with and without a vision encoder.
        let digits = ModelName.folded(name)
        let isDigest = digits.count >= 8 && model.manifest.digest.description.hasPrefix(digits)
        let variants = try target.change { ModelStore(in: $0).variants(of: model.manifest) }
        let digests = [model.manifest.digest] + (isDigest ? [] : variants)
        for digest in digests { try remove(digest, from: target) }
        if settings.wantsJSON {
            var line = JSONLine()
            line.add("removed", model.manifest.digest.description)
            if digests.count > 1 { line.add("alsoRemoved", variants.map(\.description)) }
            Console.line(line.text)
        } else {
            for digest in digests { Console.line("removed \(model.manifest.name) \(digest)") }
        }
        return 0
    }

    private static func remove(_ digest: Digest, from target: TargetDirectory) throws {
        try target.stopServing(digest)
        try target.change { try ModelStore(in: $0).remove(digest) }
        let shared = try target.change { $0.sharedModels().entries }
        if shared.contains(where: { $0.model == digest && $0.isServed }) {
            Console.note(
                "(The node serves this model for your circle, and may download it again. To stop "
                    + "that, run: bored model unload \(digest))"
            )
        }
    }
}
