import Circle
import Generating
import JSON
import MeshNode
import MeshSession
import Pipelines
import Platform
import Primitives
import Runtime
import Store
import Transformers
import Wire

/// `bored model load`: pins a model on the nodes of the user's circle, and waits until it can run.
enum LoadCommand: Command {
    static let specification = CommandSpecification(
        "model load", "load a model on your computers, and keep it loaded", operands: "NAME",
        operandCount: 1...1,
        options: [.init("no-pin", .flag, "let other models replace it, as after a prompt")]
            + CircleVisit.options,
        notes: [
            "NAME is a model on this computer or another in your circle: your fleet, or the "
                + "computers linked by bored invite. Their nodes download their layers, "
                + "within --memory and --disk. Only another pinned model can take its memory.",
            "exit codes: 0 every layer is loaded, 1 the model can't be found or does not fit.",
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        var visit = try CircleVisit.start(settings)
        let model = try visit.findModel(settings.operands[0])
        if let shape = try? ModelShape(decoding: model.shape), !shape.generatesText {
            try visit.leave()
            var progress = LoadProgress(model, settings)
            let kind = shape.isReranker ? "a reranker" : "an embedding model"
            progress.finish("\(model.name) is \(kind), which needs no loading.")
            return 0
        }
        if let shortage = visit.session.loop.node.circleShortage(
            of: model.digest, at: SystemClock.now())
        {
            let names = visit.session.loop.node.names
            throw CommandError(
                FailureText.sentence(for: .modelTooLarge(shortage), model: model.name, names: names)
            )
        }
        if !settings.flag("no-pin") { try visit.decide(about: model.digest, isPinned: true) }
        var progress = LoadProgress(model, settings)
        let chain = try openChain(for: model, &visit, &progress)
        let names = visit.session.loop.node.names
        try visit.leave()
        let stages = chain.map { "\(names.label(of: $0.node)) layers \($0.layers.inclusiveText)" }
        progress.finish("\(model.name) is loaded: \(stages.joined(separator: ", ")).")
        return 0
    }

    /// Opens a request without a prompt. Like any other, it makes nodes free memory for its model.
    private static func openChain(
        for model: ModelManifest, _ visit: inout CircleVisit, _ progress: inout LoadProgress
    ) throws -> [StageAssignment] {
        let timeout = visit.timeout
        let request = visit.session.loop.with { node, now, outbox in
            node.openRequest(
                model: model.digest, positionLimit: 1, patience: timeout, at: now, into: &outbox)
        }
        while true {
            for event in try visit.turn() {
                switch event {
                case .requestOpened(request, let chain):
                    visit.session.loop.with { node, now, outbox in
                        node.cancelRequest(request, at: now, into: &outbox)
                    }
                    return chain
                case .requestFailed(request, let end):
                    let names = visit.session.loop.node.names
                    let isPinned = visit.session.loop.node.pins.contains {
                        $0.model == model.digest && $0.isPinned
                    }
                    throw CommandError(
                        FailureText.sentence(for: end, model: model.name, names: names)
                            + (isPinned ? " It stays pinned until bored model unload." : ""))
                default: break
                }
            }
            let line = HealthReport(visit.session.loop.node).models.first {
                $0.digest == model.digest
            }
            progress.show(line.map { model.layerCount - $0.missing.count } ?? 0)
        }
    }
}

/// Shows how many of a model's layers have a holder: as a bar, as lines of text or as JSON.
private struct LoadProgress {
    private let model: ModelManifest
    private let isJSON: Bool
    private var bar = ProgressBar()
    private var shownCount: Int?

    init(_ model: ModelManifest, _ settings: Settings) {
        (self.model, isJSON) = (model, settings.wantsJSON)
    }

    mutating func show(_ count: Int) {
        guard exchange(&shownCount, with: count) != count else { return }
        let words = "\(count) of \(model.layerCount) layers loaded"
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
enum UnloadCommand: Command {
    static let specification = CommandSpecification(
        "model unload", "free a model's memory on your computers", operands: "NAME",
        operandCount: 1...1, options: CircleVisit.options,
        notes: [
            "The model stays on disk. The next prompt loads it again, and so does the restart of a "
                + "node that lists it in --model."
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        var visit = try CircleVisit.start(settings)
        let model = try visit.findModel(settings.operands[0])
        try visit.decide(about: model.digest, isPinned: false)
        func holders(_ node: borrowing Node) -> [NodeID] {
            node.knownStates.map(\.state).filter { state in
                (state.holdings + state.pending).contains {
                    $0.model == model.digest && !$0.layers.isEmpty
                }
            }.map(\.id)
        }
        _ = try visit.wait { node in !holders(node).contains { node.takesModels($0) } }
        let others = holders(visit.session.loop.node).map(visit.session.loop.node.names.label)
        try visit.leave()
        var line = JSONLine()
        line.add("unloaded", model.digest.description)
        line.add("stillServedBy", others)
        Console.line(settings.wantsJSON ? line.text : "unloaded \(model.name)")
        if !others.isEmpty, !settings.wantsJSON {
            Console.note(
                "(Still served by \(others.joined(separator: ", ")). Only the nodes of your circle "
                    + "follow this command, unless they run with --no-shared-models.)")
        }
        return 0
    }
}
