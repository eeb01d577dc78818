import Generating
import Glibc
import Identity
import MeshSession
import Primitives
import Store
import Wire

/// `bored chat`: a conversation in the terminal.
enum ChatCommand: Command {
    static let specification = CommandSpecification(
        "chat", "chat with a model in the terminal", operands: "[MODEL]", operandCount: 0...1,
        options: OptionSpecification.joined(
            ServiceOptions.all, SamplingOptions.standard,
            [
                .init(.maxTokens, .value("N"), "maximum tokens per response"),
                .init(
                    .seed, .value("S"),
                    "seed for reproducible responses (default: random for each)"),
                .init(.stop, .list("TEXT"), "stop generating before this text"),
                .init(.system, .value("TEXT"), "system message"),
                .init(.messages, .value("FILE"), "continue the conversation in this JSON file"),
                .init(.continue, .flag, "continue the last chat"),
                .init(.noHistory, .flag, "keep neither this chat nor its input history"),
                .imageTokens,
                .init(.verbose, .flag, "show which computers gave each response, and how fast"),
                .init(.stats, .flag, "the same as --verbose"),
            ]),
        notes: [
            "In the chat, /help lists the commands, Ctrl-C stops a response and Ctrl-D exits. With",
            "piped input, each line is a message and only the responses are printed. A chat in a",
            "terminal is kept in the data directory, until /forget erases it.",
            "exit codes: 0 normal exit, 1 no response, 64 usage error, 130 interrupted.",
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        try run(settings, model: settings.operands.first)
    }

    /// - Parameter message: The only message, or nil to read them from standard input.
    static func run(_ settings: Settings, model: String?, message: String? = nil) throws -> Int32 {
        let directory = try settings.dataDirectory()
        let continued = try settings.flag(.continue) ? lastChat(in: directory, settings) : nil
        let model = model ?? (settings.isSet(.model) ? nil : continued?.model)
        let word = model ?? settings.string(.model)
        func chat(
            _ backend: any ChatBackend, with model: String?, shownAs name: String?, own: NodeID?
        ) throws -> Int32 {
            if word == nil, name.map(EmbeddedModel.isMeant) ?? true, isatty(STDERR_FILENO) == 1,
                let advice = settings.firstModelAdvice()
            {
                Console.note(advice)
            }
            let session = try ChatSession(
                settings, backend, model: model ?? "", own: own, signals: try SignalPipe(),
                directory: directory, continuing: continued?.entry)
            return try message.map(session.respond) ?? session.run(expecting: name)
        }
        if let guest = try GuestBackend(settings) {
            return try chat(guest, with: word, shownAs: word, own: nil)
        }
        // Fail at once if neither this machine nor any node could run the model.
        if !settings.flag(.alone), let word {
            _ = try settings.bootstrapPeers(directory, for: word)
        }
        let identity = try ClientIdentity.of(settings)
        defer { identity.leave() }
        var wanted = try ServiceOptions.answering(settings, as: identity, asking: word)
        wanted.followsUpdates = true
        let service = try AnswerService(wanted)
        defer { service.finish(waitsForWorkers: false) }
        service.preload(model ?? "")
        let first = model ?? wanted.settledDefaultModel
        // A digest or a path is shown as the stored model's name.
        let stored = first.flatMap { try? wanted.session.store.model(named: $0) }
        if message == nil, stored == nil, let word, !EmbeddedModel.isMeant(by: word) {
            try service.requireModel(word)
        }
        return try chat(
            service, with: model, shownAs: stored?.manifest.name ?? first, own: identity.keys.id)
    }

    private static func lastChat(in directory: DataDirectory, _ settings: Settings) throws
        -> (entry: KeptChats.Entry, model: String?)
    {
        guard !settings.isSet(.messages) else {
            throw UsageError("--continue and --messages cannot be combined.")
        }
        let chats = KeptChats(in: directory)
        guard let entry = chats.entries.first else {
            throw CommandError("There is no chat to continue. Omit --continue to start one.")
        }
        do { return (entry, try chats.read(entry).model) } catch {
            throw CommandError("\(error) Omit --continue, and type /chats to pick another chat.")
        }
    }
}
