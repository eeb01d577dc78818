import Chats
import Checkpoints
import Circle
import Identity
import JSON
import ModelManagement
import Platform
import Primitives
import Store
import Tokenizers
import Transformers
import Wire

/// `bored model import`: imports a model file or directory into the store.
enum ImportCommand: ModelManagingCommand {
    static let specification = CommandSpecification(
        "model import", "import a GGUF file or a safetensors directory into the store",
        operands: "PATH", operandCount: 1...1,
        options: [
            .init(.name, .value("NAME"), "model name (default: the name in the file)"),
            .adapter, .projector, .textOnly, .compatible, .spread, .data, .service, .config, .json,
        ],
        notes: [
            "A model that can see is imported with its vision encoder, if that is supported.",
            "With --adapter, PATH may also be a stored model, and --name is required.",
            "PATH may also be a directory from bored model export. If the files at PATH have "
                + "changed since their last import, the model of that name is updated.",
        ])

    static func manage(_ settings: Settings) throws -> Int32 {
        let target = try TargetDirectory(ofStore: settings)
        let importer = try settings.importer(into: target, isDownload: false)
        try requireUsableName(settings)
        if settings.string(.adapter) != nil { try settings.copyFromFleet(settings.operands[0]) }
        let model = try importer.importModel(settings.operands[0])
        try report(model, in: target, settings)
        return 0
    }

    static func requireUsableName(_ settings: Settings) throws {
        guard let name = settings.string(.name), !ModelStore.isUsableName(name) else { return }
        throw UsageError(
            "--name takes 1 to \(Limits.modelNameByteCount) bytes without '/' or control "
                + "characters. It must not start with '-' or '.', or end in .gguf, .json or "
                + ".model.")
    }

    /// Prints the summary of a finished model import, and makes the installed service serve the
    /// model if it was imported with `--service`.
    static func report(
        _ model: ImportedModel, in target: TargetDirectory, _ settings: Settings
    ) throws {
        switch model.origin {
        case .store(let wasWhole):
            var line = JSONLine(model.manifest)
            line.add("conversions", [JSONLine]())
            line.add("acceptsImages", model.manifest.visionIndex != nil)
            line.add("upToDate", true)
            let state = wasWhole ? "up to date" : "downloaded what was missing"
            Console.line(
                settings.wantsJSON
                    ? line.text : "\(model.manifest.name) \(model.manifest.digest): \(state)")
            if settings.flag(.service) { try target.serve(model.manifest, replacing: []) }
        case .files(let checkpoint):
            report(model.manifest, from: checkpoint, since: model.start, settings)
            try offer(model, in: target, settings)
        case .export:
            Console.line(
                settings.wantsJSON
                    ? JSONLine(model.manifest).text
                    : summary(of: model.manifest, since: model.start))
            try offer(model, in: target, settings)
        case .merge(let merged, let adapter, let baseFiles):
            for note in MergeReport.notes(on: merged, of: adapter) {
                Console.note("(\(TerminalText.shown(note)))")
            }
            MergeReport.print(model.manifest, of: merged, since: model.start, settings)
            try offer(model, in: target, settings)
            baseFiles?.warnAboutTokenizer()
        }
    }

    private static func report(
        _ manifest: ModelManifest, from checkpoint: Checkpoint, since start: Instant,
        _ settings: Settings
    ) {
        let tokenizer = try? TokenizerModel(checkpoint)
        checkpoint.warnAboutTokenizer(tokenizer)
        if let tokenizer, tokenizer.chatTemplate == nil, !settings.wantsJSON,
            let shape = try? ModelShape(decoding: manifest.shape), shape.generatesText,
            shape.pooling == nil
        {
            Console.note("(The model has no chat template, so chats use \(tokenizer.chatFormat).)")
        }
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
            nameDrafter(of: manifest, settings)
            if (try? ModelShape(decoding: manifest.shape))?.isReranker == true {
                Console.note("This model is a reranker. Use it with bored rerank or /v1/rerank.")
            } else if manifest.isDraftHead {
                Console.note(
                    "This is a draft head. It drafts for its model wherever a command on this "
                        + "computer runs the last layers itself, as with --alone.")
            }
        }
    }

    private static func nameDrafter(of manifest: ModelManifest, _ settings: Settings) {
        guard let store = try? settings.askedStore(),
            let stored = store.models().first(where: { $0.manifest.digest == manifest.digest }),
            let model = try? PlannedModel(stored, in: store),
            let drafter = SuitableDrafter(for: model, in: store, isLocal: true),
            drafter.origin != .mtpLayer
        else { return }
        let name = TerminalText.shown(drafter.name)
        let gain =
            drafter.isHead
            ? "With --alone, this model may be faster with"
            : "When other computers run this model, it generates up to twice as fast with"
        let kind = drafter.isHead ? "head" : "model"
        Console.note(
            drafter.origin == .stored
                ? "(\(gain) drafts from \(name).)"
                : "(\(gain) a draft \(kind). To get one, run: bored pull \(name))"
        )
    }

    /// The last line of an import's summary: the model's name, digest and size, and the time taken.
    static func summary(of manifest: ModelManifest, since start: Instant) -> String {
        let time = decimal(SystemClock.now().since(start).seconds, 1)
        let byteCount = manifest.pieces.reduce(UInt64(0)) { $0 + $1.byteCount }
        return "\(manifest.name) \(manifest.digest): \(manifest.layerCount) layers, "
            + "\(size(byteCount)), in \(time) s"
    }

    /// Says what an import has updated, and returns those earlier versions.
    private static func finishUpdate(
        to model: ImportedModel, _ store: ModelStore, _ settings: Settings
    ) -> [Digest] {
        let (manifest, previous) = (model.manifest, model.previous)
        defer { settings.deleteEarlierVersions(of: manifest.digest, in: store) }
        let earlier = store.earlierVersions(of: manifest.digest)
        let sampling = store.model(manifest.digest)?.record?.sampling
        guard !earlier.isEmpty || previous != nil && previous?.sampling != sampling else {
            return []
        }
        Console.note(
            "(Updated \(manifest.name). Other computers switch once they have copied what "
                + "changed.)")
        if let source = previous?.source, source.isPlain, !source.commit.isEmpty {
            GetCommand.advise("go back", source.name(at: source.commit), as: manifest.name)
        }
        return earlier
    }

    /// Makes the installed service serve a model that was imported with `--service`, and otherwise
    /// says who can use it.
    private static func offer(
        _ model: ImportedModel, in target: TargetDirectory, _ settings: Settings
    ) throws {
        let manifest = model.manifest
        let variants = try target.change { ModelStore(in: $0).variants(of: manifest) }
        for variant in variants {
            Console.note(
                "(The name now means this model. The earlier import, \(variant.short), shares its "
                    + "layers and stays available by that digest.)")
        }
        let earlier = try target.change { finishUpdate(to: model, ModelStore(in: $0), settings) }
        if settings.flag(.service) {
            return try target.serve(manifest, replacing: variants + earlier)
        }
        guard !settings.wantsJSON, settings.isBesideService else { return }
        guard target.isOfService || Installation.sharesStore else {
            return Console.note(
                "Only your own commands can use this model, because you are not in the group bored."
            )
        }
        // The node takes stock when it is next woken, and the next command should find the model.
        let listed = (try? settings.fleetListing())?.models ?? []
        let own = ([manifest.digest] + variants + earlier).map(\.description)
        for other in listed where other.name == manifest.name && !own.contains(other.digest) {
            Console.note(
                "(Another model has this name on \(other.places), and now goes by its digest. "
                    + "To delete that one, run: bored rm \(other.digest.prefix(8)))"
            )
        }
        if manifest.generatesText {
            Console.note("Try: bored run \(shellQuoted(manifest.name))")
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
        "model list", "list the models in this computer's store",
        options: [.data, .service, .config, .json])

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
                    + "\(model.manifest.digest.short) is "
                    + (model.isOutdated ? "an earlier version.)" : "available by its digest.)"))
        }
        let path =
            settings.isBesideService
            ? Installation.path : try TargetDirectory(settings).path
        let others = (DataDirectory.inventories(in: path)?.inventories ?? []).flatMap(\.copies)
            .filter { copy in !models.contains { $0.manifest.digest == copy.model } }
        if !others.isEmpty {
            let names = Set(others.map(\.name)).sorted().joined(separator: ", ")
            Console.note("(Your other computers also have \(names). See bored list.)")
        }
        return 0
    }
}
