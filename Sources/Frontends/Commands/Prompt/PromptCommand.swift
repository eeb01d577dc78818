import Checkpoints
import Gateway
import Glibc
import JSON
import MeshNode
import Pieces
import Pipelines
import Platform
import Primitives
import Runtime
import Service
import Store
import Tensors
import TextGeneration
import Tokenizers
import Transformers
import Wire

/// `bored prompt`: runs one prompt on the mesh or in this process.
enum PromptCommand: Command {
    static let specification = CommandSpecification(
        "prompt", "run a prompt on the mesh", operands: "[TEXT]", operandCount: 0...1,
        options: OptionSpecification.joined(
            [
                .peers, .swarm, .data,
                .usualModel,
                .init("max-tokens", .value("N"), "maximum tokens to generate", standard: "256"),
            ], SamplingOptions.all(temperature: "0.7", topP: "0.9"),
            [
                .init(
                    "seed", .value("S"),
                    "seed for reproducible output (default: random)"),
                .init("stop", .list("TEXT"), "stop generating before this text"),
                .wait, .activations,
                .init("system", .value("TEXT"), "system message"),
                .init(
                    "messages", .value("FILE"),
                    "continue the chat in this JSON file; TEXT, if given, is the next message"),
                .init("raw", .flag, "continue TEXT verbatim, without the chat template"),
                .init(
                    "as", .value("NAME"),
                    "use a persistent identity, so nodes can reuse its last prompt's KV caches"
                ),
                .init(
                    "draft", .value("MODEL"),
                    "speculative decoding: a small model with the same vocabulary, text (draft "
                        + "from repeated text), auto (also use the model's MTP layer) or none",
                    standard: "auto"),
                .likelihood,
                .init("alone", .flag, "run the whole model in this process, without a mesh"),
                .init("stats", .flag, "show the chain and the speed"),
            ], OptionSpecification.trusting, PrivatePrompt.options,
            [.threads, .kernel, .config, .json]),
        notes: [
            "If TEXT is -, it is read from standard input. Without --peer, the local node is used.",
            "exit codes: 0 success, 1 no response, 64 usage error, 130 interrupted.",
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
            // With --json, the error is also printed as a JSON line.
            AnswerPrinter(settings).fail("\(error)")
            throw error
        }
    }

    /// The bootstrap peers, or nil if no node is available and this machine can run the model
    /// itself.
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

    /// The drafter selected by `--draft`: none, prompt lookup, the model's own, or a small stored
    /// model.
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
                    "Draft model '\(name)' is missing from the store or incomplete. See bored "
                        + "model list."
                )
            }
            let small = try TextModel(stored.manifest, store: store)
            guard small.hasVocabulary(of: model) else {
                throw CommandError(
                    "\(small.manifest.name) cannot draft for \(model.manifest.name) because their "
                        + "vocabularies differ.")
            }
            return ModelDrafter(
                try LocalGeneration.load(small, store: store), sampling: generation.sampling,
                promptCount: promptIDs.count,
                positionCount: promptIDs.count + generation.maximumTokenCount,
                kernels: kernels, pool: try ThreadPool(threadCount: try settings.threadCount()))
        }
    }

    // MARK: Local generation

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

    /// Warns about the limits of the demo model, and about a missing chat template.
    static func introduce(_ model: TextModel, _ settings: Settings) {
        if model.manifest.name == EmbeddedModel.name {
            Console.note(
                "(\(EmbeddedModel.name) is a tiny demo model: expect simple language and wrong "
                    + "facts)")
        }
        if model.template == nil, !settings.flag("raw") {
            Console.note(
                "(\(model.manifest.name) has no known chat template, so the text is continued "
                    + "verbatim)")
        }
    }

    // MARK: Generation on the mesh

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
            // Let any fault attribution that is still running finish.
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
                "The prompt has \(tokenCount) tokens, but nodes accept only \(limit), including "
                    + "the response. Shorten it, or run it locally with --alone.")
        case .system(let error): CommandError("\(error)")
        case .cancelled: CommandError("Interrupted before the first token.", exitCode: 130)
        case .request(let end): CommandError(FailureText.sentence(for: end, model: model.name))
        }
    }
}
