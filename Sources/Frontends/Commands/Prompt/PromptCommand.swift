import Checkpoints
import Gateway
import Glibc
import JSON
import MeshNode
import Pieces
import Pipelines
import Primitives
import Runtime
import Service
import Tensors
import Tokenizers
import Transformers
import Wire

/// `bored prompt`: answers a prompt, over a mesh or in this process.
enum PromptCommand: Command {
    static let specification = CommandSpecification(
        "prompt", "answers a prompt over the mesh", operands: "[TEXT]", operandCount: 0...1,
        options: OptionSpecification.joined(
            [
                .peers, .swarm, .data,
                .usualModel,
                .init("max-tokens", .value("N"), "length of the answer at most", standard: "256"),
            ], SamplingOptions.all(temperature: "0.7", topP: "0.9"),
            [
                .init(
                    "seed", .value("S"),
                    "the same seed gives the same answer; by default a random one"),
                .init("stop", .list("TEXT"), "end the answer before this text"),
                .wait, .activations,
                .init("system", .value("TEXT"), "the system message"),
                .init(
                    "messages", .value("FILE"),
                    "a chat to continue, as JSON; TEXT, if given, is its next message"),
                .init("raw", .flag, "continue TEXT as it is, without the chat template"),
                .init(
                    "as", .value("NAME"),
                    "use a lasting identity: nodes reuse their KV caches of its last prompt"
                ),
                .init(
                    "draft", .value("MODEL"),
                    "speculative decoding by a small model of the same vocabulary; text drafts "
                        + "from repetitions, auto also by the model's MTP layer, none turns it off",
                    standard: "auto"),
                .likelihood,
                .init("alone", .flag, "compute everything in this process, without a mesh"),
                .init("stats", .flag, "also show the chain and the speed"),
            ], OptionSpecification.trusting, PrivatePrompt.options,
            [.threads, .kernel, .config, .json]),
        notes: [
            "If TEXT is -, reads the standard input. Without --peer, asks this machine's node.",
            "exit codes: 0 answered, 1 no answer, 64 a mistake in the command, 130 interrupted.",
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        do {
            let text = try PromptText(settings)
            let directory = try settings.dataDirectory()
            let store = try settings.askedStore()
            let sampling = try samplingSettings(settings)
            _ = try settings.activations()
            let name = try settings.string("model").map {
                try store.nameOfModel($0, keys: try directory.keys())
            }
            if settings.flag("alone") {
                return try alone(
                    settings, text, sampling, name ?? EmbeddedModel.name, directory, store)
            }
            if let contacts = try contacts(settings, name, store) {
                return try mesh(settings, text, sampling, name, contacts, directory, store)
            }
            let usual = DefaultModel(here: store, node: nil).name
            return try alone(settings, text, sampling, name ?? usual, directory, store)
        } catch {
            // With --json the reason is also a line of JSON.
            AnswerPrinter(settings).fail("\(error)")
            throw error
        }
    }

    /// Whom to ask; nil where no node runs here and this machine can answer alone.
    private static func contacts(
        _ settings: Settings, _ name: String?, _ store: ModelStore
    ) throws -> BootstrapPeers? {
        let directory = try settings.dataDirectory()
        if let contacts = try ClientNode.contactsIfAny(settings, directory) { return contacts }
        if try name.map(store.writesText) ?? true { return nil }
        return try ClientNode.contacts(settings, directory)
    }

    private static func samplingSettings(_ settings: Settings) throws -> SamplingSettings {
        let drawn = SystemEntropy.bytes(6).reduce(UInt64(0)) { $0 << 8 | UInt64($1) }
        return try settings.sampling(seed: try settings.seed("seed") ?? drawn)
    }

    private static func generationSettings(
        _ settings: Settings, _ model: TextModel, _ sampling: SamplingSettings
    ) throws -> GenerationSettings {
        let maximum = try settings.integer("max-tokens", in: 1...Limits.positionCount) ?? 256
        var generation = GenerationSettings(
            sampling: try settings.sampling(seed: sampling.seed, advised: model.advisedSampling),
            maximumTokenCount: maximum, stopIDs: model.stopIDs,
            stopStrings: settings.list("stop"),
            likelihoodCount: try settings.likelihoodCount())
        generation.activations = try settings.activations()
        return generation
    }

    /// What `--draft` says: none, repetitions of the text, the model itself, or a small model of
    /// the store.
    private static func drafter(
        _ settings: Settings, _ model: TextModel, promptIDs: [Int],
        _ generation: GenerationSettings, _ store: ModelStore
    ) throws -> (any Drafter)? {
        let kernels = try settings.kernels()
        switch settings.string("draft") ?? "auto" {
        case "none": return nil
        case "text": return PromptLookup()
        case "auto":
            return model.drafter(
                for: generation, promptCount: promptIDs.count, kernels: kernels,
                pool: try ThreadPool(threadCount: try settings.threadCount()))
        case let name:
            guard let stored = try store.model(named: name), stored.hasAllPieces else {
                throw CommandError(
                    "The store has no complete model '\(name)' to draft with: see bored model list."
                )
            }
            let small = try TextModel(stored.manifest, store: store)
            guard small.hasVocabulary(of: model) else {
                throw CommandError(
                    "\(small.manifest.name) has another vocabulary than \(model.manifest.name), so "
                        + "it can't draft for it.")
            }
            return ModelDrafter(
                try LocalGeneration.load(small, store: store), sampling: generation.sampling,
                promptCount: promptIDs.count,
                positionCount: promptIDs.count + generation.maximumTokenCount,
                kernels: kernels, pool: try ThreadPool(threadCount: try settings.threadCount()))
        }
    }

    // MARK: alone

    private static func alone(
        _ settings: Settings, _ text: PromptText, _ sampling: SamplingSettings, _ name: String,
        _ directory: DataDirectory, _ store: ModelStore
    ) throws -> Int32 {
        if EmbeddedModel.isMeant(by: name) {
            try EmbeddedModel.add(to: store, keys: try directory.keys())
        }
        guard let stored = try store.model(named: name), stored.hasAllPieces else {
            throw ClientModel.unknown(name, others: store.textModelNames, isAlone: true)
        }
        let model = try TextModel(stored.manifest, store: store)
        introduce(model, settings)
        let kernels = try settings.kernels()
        let pool = try ThreadPool(threadCount: try settings.threadCount())
        let writer = AnswerPrinter(settings)
        let answer: Answer
        do {
            let promptIDs = try text.ids(for: model)
            writer.expectAnswer(of: model, to: promptIDs)
            let generation = try generationSettings(settings, model, sampling)
            let drafter = try drafter(settings, model, promptIDs: promptIDs, generation, store)
            answer = try LocalGeneration.run(
                model, try LocalGeneration.load(model, store: store), promptIDs: promptIDs,
                settings: generation, draftedBy: drafter, kernels: kernels, pool: pool,
                tell: writer.tell)
        } catch let error as GenerationError {
            throw CommandError("\(error)")
        }
        writer.finish(answer)
        return 0
    }

    /// Says what to expect of the demonstration model, and of a model without a chat template.
    static func introduce(_ model: TextModel, _ settings: Settings) {
        if model.manifest.name == EmbeddedModel.name {
            Console.note(
                "(\(EmbeddedModel.name) is a tiny demonstration model: expect simple talk and "
                    + "wrong facts)")
        }
        if model.template == nil, !settings.flag("raw") {
            Console.note(
                "(\(model.manifest.name) has no chat form that is known: the text is continued "
                    + "as it stands)")
        }
    }

    // MARK: over the mesh

    private static func mesh(
        _ settings: Settings, _ text: PromptText, _ sampling: SamplingSettings, _ name: String?,
        _ contacts: BootstrapPeers, _ directory: DataDirectory, _ store: ModelStore
    ) throws -> Int32 {
        let identity = try ClientIdentity.of(settings, directory)
        defer { identity.leave() }
        var loop = try ClientNode.start(
            settings, store: store, contacts: contacts, identity: identity,
            runsOwnLayers: settings.list("peer").isEmpty)
        let patience = try settings.seconds("wait")
        let model = try ClientModel.find(
            name, loop: &loop, store: store, settings: settings, patience: patience)
        let writer = AnswerPrinter(settings, own: loop.node.id)
        do {
            let plan = try PrivatePrompt.plan(settings, model, store: store, loop: &loop)
            if case .alone = plan {
                try loop.leave()
                return try alone(
                    settings, text, sampling, model.manifest.digest.description, directory, store)
            }
            introduce(model, settings)
            let promptIDs = try text.ids(for: model)
            writer.expectAnswer(of: model, to: promptIDs)
            let generation = try generationSettings(settings, model, sampling)
            let drafter = try drafter(settings, model, promptIDs: promptIDs, generation, store)
            var run = try DistributedGeneration(
                model, promptIDs: promptIDs, settings: generation, draftedBy: drafter,
                patience: patience, tell: writer.tell)
            if case .ends(let layers) = plan { run.privateLayers = layers }
            let answer = try run.run(
                on: &loop,
                watch: { effect in
                    switch effect {
                    case .requestOpened(_, let seats), .requestRepaired(_, let seats):
                        writer.show(chain: seats)
                    default: break
                    }
                },
                waits: { Console.note("(\(WaitText.words(for: $0, model: model.manifest.name)))") })
            writer.finish(answer)
            // A liar is still looked for.
            let end = SystemClock.now() + patience
            while loop.node.hasInquests, !loop.isSignalled, SystemClock.now() < end {
                _ = try loop.turn(until: end)
            }
            try loop.leave()
            return answer.finish == .cancelled ? 130 : 0
        } catch let error as AnswerError {
            var failure = sentence(for: error, model: model.manifest)
            if case .request(.layersMissing) = error, loop.node.peerCount == 0 {
                failure = ClientNode.nobodyAnswers(at: contacts)
            }
            try? loop.leave()
            throw failure
        } catch {
            try? loop.leave()
            throw error
        }
    }

    static func sentence(for error: AnswerError, model: ModelManifest) -> CommandError {
        switch error {
        case .generation(let error): CommandError("\(error)")
        case .promptTooLongForNodes(let tokenCount, let limit):
            CommandError(
                "The prompt has \(tokenCount) tokens, and nodes take \(limit) with the answer: "
                    + "shorten it, or compute it in this process with --alone.")
        case .system(let error): CommandError("\(error)")
        case .cancelled: CommandError("Interrupted before the first word.", exitCode: 130)
        case .request(let end): CommandError(FailureText.sentence(for: end, model: model.name))
        }
    }
}
