import Checkpoints
import Generating
import MeshSession
import Platform
import Primitives
import Store
import TextGeneration
import Transformers
import Wire

/// `bored prompt`: runs one prompt on the mesh or in this process.
enum PromptCommand: Command {
    static let specification = CommandSpecification(
        "prompt", "run a prompt on the mesh", operands: "[TEXT]", operandCount: 0...1,
        options: OptionSpecification.joined(
            // A single prompt needs no limit on its KV caches.
            ServiceOptions.all.filter { $0.name != .cache },
            [.init(.maxTokens, .value("N"), "maximum tokens to generate", standard: "256")],
            SamplingOptions.standard,
            [
                .init(
                    .seed, .value("S"),
                    "seed for reproducible output (default: random)"),
                .init(.stop, .list("TEXT"), "stop generating before this text"),
                .init(.system, .value("TEXT"), "system message"),
                .init(
                    .messages, .value("FILE"),
                    "continue the chat in this JSON file; TEXT, if given, is the next message"),
                .init(.image, .list("FILE"), "ask about this image; - is standard input"),
                .imageTokens,
                .init(.raw, .flag, "continue TEXT verbatim, without the chat template"),
                .likelihood,
                .init(.stats, .flag, "show the chain and the speed"),
                .json,
            ]),
        notes: [
            "If TEXT is -, it is read from standard input. Without --peer, the local node is used.",
            "exit codes: 0 success, 1 no response, 64 usage error, 130 interrupted.",
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        do {
            return try respond(settings)
        } catch {
            // With --json, the error is also printed as a JSON line.
            AnswerPrinter(settings).fail("\(error)")
            throw error
        }
    }

    private static func respond(_ settings: Settings) throws -> Int32 {
        if let operand = settings.operands.first, try GuestBackend(settings) != nil {
            return try ChatCommand.run(settings, model: nil, message: try PromptText.read(operand))
        }
        let text = try PromptText(settings)
        let sampling = try samplingSettings(settings)
        _ = try settings.precision()
        let (peers, name) = try route(settings, needsVision: text.hasImages)
        let identity = try ClientIdentity.of(settings)
        defer { identity.leave() }
        let client = try PromptClient(settings, as: identity, peers: peers)
        defer { client.leave() }
        let model = try client.open(name, withVision: text.hasImages)
        introduce(model.text, settings)
        let generation = try generationSettings(settings, model.text, sampling)
        let prompt = try text.prompt(for: model, generation)
        let printer = AnswerPrinter(settings, own: client.id)
        printer.expectAnswer(of: model.text, to: prompt.ids)
        let answer = try client.generate(prompt, with: model, watch: printer.show)
        printer.finish(answer)
        return answer.finish == .cancelled ? 130 : 0
    }

    /// Decides where `bored prompt` runs. The returned bootstrap peers are nil with `--alone`, or
    /// if no node is available and this machine can run the model itself. The returned model name
    /// is nil for the default model.
    private static func route(
        _ settings: Settings, needsVision: Bool
    ) throws -> (peers: BootstrapPeers?, model: String?) {
        let (directory, store) = (try settings.dataDirectory(), try settings.askedStore())
        let name = try settings.string(.model).map {
            try settings.nameOfModel(pulledElsewhere: $0)
                ?? store.nameOfModel($0, keys: try directory.keys(), needsVision: needsVision)
        }
        if settings.flag(.alone) { return (nil, name) }
        if let peers = try settings.bootstrapPeersIfAny(directory) { return (peers, name) }
        guard let name else { return (nil, DefaultModel(here: store, node: nil).name) }
        return (try settings.bootstrapPeers(directory, for: name), name)
    }

    private static func samplingSettings(_ settings: Settings) throws -> SamplingSettings {
        let drawn = SystemEntropy.bytes(6).reduce(UInt64(0)) { $0 << 8 | UInt64($1) }
        return try settings.sampling(seed: try settings.seed(.seed) ?? drawn)
    }

    private static func generationSettings(
        _ settings: Settings, _ model: TextModel, _ sampling: SamplingSettings
    ) throws -> GenerationSettings {
        let maximum = try settings.integer(.maxTokens, in: 1...Limits.positionCount) ?? 256
        var generation = GenerationSettings(
            sampling: try settings.sampling(seed: sampling.seed, advised: model.advisedSampling),
            maximumTokenCount: maximum, stopIDs: model.stopIDs,
            stopStrings: settings.list(.stop),
            likelihoodCount: try settings.likelihoodCount())
        generation.precision = try settings.precision()
        return generation
    }

    /// Warns the user if a prompt runs on the tiny built-in demo model, or on a model without a
    /// chat template.
    private static func introduce(_ model: TextModel, _ settings: Settings) {
        if model.manifest.name == EmbeddedModel.name {
            Console.note(
                "(\(EmbeddedModel.name) is a tiny demo model: expect simple language and wrong "
                    + "facts)")
        }
        if model.template == nil, !settings.flag(.raw) {
            Console.note(
                "(\(model.manifest.name) has no known chat template, so the text is continued "
                    + "verbatim)")
        }
    }
}
