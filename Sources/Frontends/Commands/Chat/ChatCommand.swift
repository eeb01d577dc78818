import Service

/// `bored chat`: a conversation in the terminal.
enum ChatCommand: Command {
    static let specification = CommandSpecification(
        "chat", "talks with a model in the terminal", operands: "[MODEL]", operandCount: 0...1,
        options: OptionSpecification.joined(
            ServiceOptions.all, SamplingOptions.all(temperature: "0.7", topP: "0.9"),
            [
                .init("max-tokens", .value("N"), "length of each answer at most"),
                .init(
                    "seed", .value("S"),
                    "the same seed gives the same answers; by default a new one for each"),
                .init("stop", .list("TEXT"), "end answers before this text"),
                .init("system", .value("TEXT"), "the system message"),
                .init("messages", .value("FILE"), "a chat to go on with, as JSON"),
                .init("stats", .flag, "also show the speed of each answer"),
            ]),
        notes: [
            "In the chat, /help shows its commands. Ctrl-C stops an answer, Ctrl-D leaves.",
            "From a pipe, each line is a message, and the answers are all that is written.",
            "exit codes: 0 left, 1 no answer, 64 a mistake in the command, 130 interrupted.",
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        let directory = try settings.dataDirectory()
        let service = try ServiceOptions.start(
            settings, asking: settings.operands.first ?? settings.string("model"))
        defer { service.finish() }
        let session = try ChatSession(
            settings, service, signals: try SignalPipe(), history: ChatHistory(in: directory))
        return try session.run()
    }
}
