import Chats
import Generating
import MeshSession
import Platform
import Primitives
import Store
import TextGeneration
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
                .init(.record, .value("FILE"), "save a record of the response, for bored audit"),
                .init(.chain, .flag, "show the chain of nodes, again after each failover"),
                .init(.stats, .flag, "show the chain and the speed"),
                .init(.pace, .value("MS"), "minimum time per token, to watch a failover"),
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
            guard !settings.isSet(.record) else {
                throw UsageError("--record can't go through another user's server. Add --alone.")
            }
            return try ChatCommand.run(settings, model: nil, message: try PromptText.read(operand))
        }
        var request = try settings.request(PromptText.prompt(settings), seed: settings.seed(.seed))
        request.likelihoodCount = try settings.likelihoodCount()
        _ = try settings.precision()
        let recordPath = try RecordFile.path(settings)
        request.wantsRecord = recordPath != nil
        let pace = Interval.milliseconds(try settings.integer(.pace, in: 0...5_000) ?? 0)
        let (peers, name) = try route(settings, needsVision: !request.images.isEmpty)
        if peers == nil, let name { try requireMemory(for: name, settings) }
        request.model = name ?? ""
        let identity = try ClientIdentity.of(settings)
        defer { identity.leave() }
        let client = try PromptClient(settings, as: identity, peers: peers)
        defer { client.leave() }
        let printer = AnswerPrinter(settings, own: client.id)
        defer { printer.finishText() }
        var record: String?
        let answer = try client.respond(to: request, pace: pace) { update in
            if case .ended(_, let end) = update { record = end.record }
            if case .began(_, let beginning) = update { introduce(beginning.model, settings) }
            printer.show(update)
        }
        printer.finish(answer)
        if let recordPath { try RecordFile.write(record, to: recordPath) }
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
                ?? store.nameOfModel(
                    $0, keys: try directory.manifestKeys(), needsVision: needsVision)
        }
        if settings.flag(.alone) { return (nil, name) }
        if let peers = try settings.bootstrapPeersIfAny(directory) { return (peers, name) }
        guard let name else { return (nil, DefaultModel(here: store, node: nil).name) }
        return (try settings.bootstrapPeers(directory, for: name), name)
    }

    /// Without a node, a model runs in this process, but only `--alone` may exceed the free memory.
    private static func requireMemory(for name: String, _ settings: Settings) throws {
        guard !settings.flag(.alone), !settings.isSet(.device),
            let obstacle = settings.report(on: FleetSnapshot()).models(meantBy: name).first?
                .obstacle,
            case .memory = obstacle
        else { return }
        throw CommandError("\(obstacle.failure(of: name)) With --alone, it runs slowly from disk.")
    }

    /// Warns the user if a prompt runs on the tiny built-in demo model, or on a model without a
    /// chat template.
    private static func introduce(_ model: ModelTraits, _ settings: Settings) {
        for caveat in model.caveats(isRaw: settings.flag(.raw)) { Console.note(caveat) }
    }
}

extension ModelTraits {
    /// What the user should know before reading a response of this model.
    func caveats(isRaw: Bool) -> [String] {
        let demo = "(\(name) is a tiny demo model: expect simple language and wrong facts)"
        let plain = "(\(name) has no known chat template, so the text is continued verbatim)"
        return (name == EmbeddedModel.name ? [demo] : []) + (lacksTemplate && !isRaw ? [plain] : [])
    }
}
