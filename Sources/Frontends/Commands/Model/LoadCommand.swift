import JSON
import MeshNode
import MeshSession
import ModelManagement
import Pipelines
import Platform
import Primitives
import Store
import Transformers
import Wire

/// `bored model load`: pins a model on the nodes of the user's circle, and waits until it can run.
enum LoadCommand: ModelManagingCommand {
    static let specification = CommandSpecification(
        "model load", "load a model on your computers, and keep it loaded", operands: "NAME",
        operandCount: 1...1,
        options: [.init(.noPin, .flag, "let other models replace it, as after a prompt")]
            + OptionSpecification.circleVisit,
        notes: [
            "NAME is a model in bored list. Your computers download their layers, "
                + "within --memory and --disk. Only another pinned model can take its memory.",
            "exit codes: 0 every layer is loaded, 1 the model can't be found or does not fit.",
        ])

    static func manage(_ settings: Settings) throws -> Int32 {
        var visit = try settings.visitCircle()
        try visit.wakeComputers(for: settings.operands[0]) { Console.note("(\($0))") }
        let model = try visit.findModel(settings.operands[0])
        if let shape = try? ModelShape(decoding: model.shape), !shape.generatesText {
            try visit.leave()
            var progress = LoadProgress(model, settings)
            let kind =
                shape.isDraftHead
                ? "a draft head" : shape.isReranker ? "a reranker" : "an embedding model"
            progress.finish("\(model.name) is \(kind), which needs no loading.")
            return 0
        }
        var progress = LoadProgress(model, settings)
        let chain = try visit.load(model, isPinned: !settings.flag(.noPin)) {
            progress.show($0, downloads: $1)
        }
        let names = visit.names
        try visit.leave()
        let stages = chain.map { "\(names.label(of: $0.node)) layers \($0.layers.inclusiveText)" }
        progress.finish("\(model.name) is loaded: \(stages.joined(separator: ", ")).")
        return 0
    }
}

/// Shows how many of a model's layers have a holder: as a bar, as lines of text or as JSON.
private struct LoadProgress {
    private let model: ModelManifest
    private let isJSON: Bool
    private var bar = ProgressBar()
    private var shownCount: Int?
    private var shownAt = Instant.origin

    init(_ model: ModelManifest, _ settings: Settings) {
        (self.model, isJSON) = (model, settings.wantsJSON)
    }

    /// - Parameter downloads: How far each computer is with downloading its layers.
    mutating func show(_ count: Int, downloads: String?) {
        // The API server ends a command that stays silent, and a large copy takes hours.
        let isDue =
            downloads != nil && SystemClock.now().since(shownAt) >= .seconds(isJSON ? 60 : 2)
        guard exchange(&shownCount, with: count) != count || isDue else { return }
        shownAt = SystemClock.now()
        let words = downloads ?? "\(count) of \(model.layerCount) layers loaded"
        if isJSON {
            Console.line(json(count, isLoaded: false))
        } else if ProgressBar.isPossible {
            bar.show(Double(count) / Double(model.layerCount), words)
        } else {
            Console.note(words)
        }
    }

    mutating func finish(_ sentence: String) {
        bar.clear()
        Console.line(isJSON ? json(model.layerCount, isLoaded: true) : sentence)
    }

    private func json(_ count: Int, isLoaded: Bool) -> String {
        var line = JSONLine()
        line.add("model", model.name)
        line.add("digest", model.digest.description)
        line.add("layers", model.layerCount)
        line.add("loadedLayers", count)
        line.add("loaded", isLoaded)
        return line.text
    }
}

/// `bored model unload`: frees a model's memory on all nodes of the user's circle.
enum UnloadCommand: ModelManagingCommand {
    static let specification = CommandSpecification(
        "model unload", "free a model's memory on your computers", operands: "NAME",
        operandCount: 1...1, options: OptionSpecification.circleVisit,
        notes: [
            "The model stays on disk. The next prompt loads it again, and so does the restart of a "
                + "node that lists it in --model."
        ])

    static func manage(_ settings: Settings) throws -> Int32 {
        var visit = try settings.visitCircle()
        let model = try visit.findModel(settings.operands[0])
        guard !model.isDraftHead else {
            try visit.leave()
            throw CommandError(
                "\(model.name) is a draft head, which no node loads. To stop drafting with it, use "
                    + "--draft text, or remove it with bored rm.")
        }
        let others = try visit.unload(model).map(visit.names.label)
        try visit.leave()
        var line = JSONLine()
        line.add("unloaded", model.digest.description)
        line.add("stillServedBy", others)
        Console.line(settings.wantsJSON ? line.text : "unloaded \(model.name)")
        if !others.isEmpty, !settings.wantsJSON {
            Console.note(
                "(Still served by \(others.joined(separator: ", ")). Only your own computers "
                    + "follow this command, unless they run with --no-shared-models.)")
        }
        return 0
    }
}

/// `bored stop`: Ollama's name for `bored model unload`.
enum StopCommand: Command {
    static let specification = UnloadCommand.specification.renamed(
        "stop", "unpin a model, and free its memory on your computers")

    static func run(_ settings: Settings) throws -> Int32 { try UnloadCommand.run(settings) }
}

extension OptionSpecification {
    /// The options of a command that manages the models of the user's circle.
    static let circleVisit: [OptionSpecification] = [
        .peers, .swarm, .data,
        .init(
            .wait, .value("SECONDS"), "how long to wait for nodes that make no progress",
            standard: "30"), .config, .json,
    ]
}

extension Settings {
    /// Connects to the nodes of the user's circle.
    ///
    /// - Parameter target: The store that a model is being imported into, if any. The import then
    ///   handles signals.
    func visitCircle(importingInto target: ModelStore? = nil) throws -> CircleVisit {
        let contacts = try bootstrapPeers(try dataDirectory())
        let (store, timeout) = (try target ?? askedStore(), try seconds(.wait))
        let session = try joinMesh(
            through: contacts.addresses, store: store, watchesSignals: target == nil)
        return try CircleVisit.start(session, through: contacts, store: store, timeout: timeout) {
            Interruption.hasCome
        }
    }
}
