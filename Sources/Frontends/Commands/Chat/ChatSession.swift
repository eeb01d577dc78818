import Accounting
import Chats
import Generating
import Glibc
import Identity
import JSON
import Mailboxes
import Platform
import Primitives
import Store
import TextGeneration

/// The read-and-respond loop of `bored chat`.
final class ChatSession {
    /// Whether the chat continues or exits after a line.
    private enum Next {
        case proceed
        case leave(Int32)
    }

    private typealias Update = (id: ClientRequestID, event: AnswerUpdate<RequestError>)

    private let settings: Settings
    private let service: any ChatBackend
    private let reader: ChatReader
    private let signals: SignalPipe
    private let doorbell: Doorbell
    private let events: Mailbox<Update>
    /// This process's node ID, which appears in a chain if the process runs layers itself.
    private let own: NodeID?
    private let chats: KeptChats
    /// Where the conversation was last kept.
    private var kept: KeptChats.Entry?
    private var isKeeping: Bool
    private var conversation = Conversation()
    /// The model that a chat uses. Empty means the one from `--model`, or else the default.
    private var model: String
    /// The sampling seed for a chat's responses, or nil to pick a random one for each.
    private var seed: UInt64?
    /// The user's last chat message if it got no response. It is left out of the conversation, but
    /// `/retry` sends it again.
    private var unanswered: (text: String, images: [ChatImage])?
    /// The images that `/image` has attached to the user's next chat message.
    private var attached: [ChatImage] = []
    private var last: ChatAnswer?
    private var answerCount: UInt64 = 0
    private var shownCaveats: Set<String> = []
    /// The model that a chat last named to its user, or nil if it has named none yet.
    private var shownModel: String?

    init(
        _ settings: Settings, _ service: any ChatBackend, model: String, own: NodeID?,
        signals: SignalPipe, directory: DataDirectory, continuing entry: KeptChats.Entry?
    )
        throws
    {
        self.settings = settings
        self.service = service
        self.signals = signals
        doorbell = try Doorbell()
        events = Mailbox(capacity: Limits.answerEventCount, doorbell: doorbell)
        let history = ChatHistory(in: directory, isKept: !settings.flag(.noHistory))
        reader = ChatReader(signals: signals, history: history)
        (self.model, self.own, chats) = (model, own, KeptChats(in: directory))
        isKeeping = !settings.flag(.noHistory) && (reader.isInteractive || entry != nil)
        seed = try settings.seed(.seed)
        if let path = settings.string(.messages) { try load(path) }
        if let entry { try resume(entry) }
        if let system = settings.string(.system) { conversation.system = system }
        // Report invalid options before the user starts typing.
        _ = try request()
    }

    /// Prints the response to one message, and returns the exit code.
    func respond(to text: String) throws -> Int32 {
        shownModel = model
        isKeeping = isKeeping && kept != nil
        conversation.ask(text, about: [])
        _ = try answer(orElse: conversation) {}
        return last?.end == nil ? Self.interruptedCode : 0
    }

    /// Reads and responds to chat input until the user exits, and returns the exit code.
    ///
    /// - Parameter name: The model that will respond, or nil if the mesh decides that.
    func run(expecting name: String?) throws -> Int32 {
        if let name { show(model: name) }
        if reader.isInteractive { Console.note("(type /help for commands, Ctrl-D to exit)") }
        var lines = ChatLines()
        while true {
            var text: String?
            switch try reader.read(lines.isOpen ? "... " : "> ") {
            case .text(let line): text = lines.add(line)
            case .end:
                text = lines.close()
                if reader.isInteractive { Console.out("\n") }
                if text == nil { return 0 }
            case .terminated: return Self.interruptedCode
            case .interrupted(let wasEmpty):
                guard reader.isInteractive else { return Self.interruptedCode }
                let wasOpen = lines.close() != nil
                if wasEmpty, !wasOpen { Console.note("(press Ctrl-D or type /exit to exit)") }
            }
            if let text, case .leave(let code) = try take(text) { return code }
        }
    }

    private static let interruptedCode: Int32 = 130

    private func take(_ text: String) throws -> Next {
        guard !text.allSatisfy(\.isWhitespace) else { return .proceed }
        reader.remember(text)
        do {
            switch ChatInput(text) {
            case .message(let text): return try ask(text, about: exchange(&attached, with: []))
            case .command(.exit, _): return .leave(0)
            case .command(.retry, _): return try retry()
            case .command(let word, let argument): try obey(word, argument)
            case .unknown(let word):
                throw CommandError(
                    "Unknown command \(TerminalText.shown(word)). Type /help for a list, or start "
                        + "the line with a space to send it as a message.")
            }
        } catch {
            // A script must fail on an error; an interactive user can read it and continue.
            guard reader.isInteractive else { throw error }
            Console.note("(\(error))")
        }
        return .proceed
    }
}

// MARK: Commands

extension ChatSession {
    private func obey(_ word: SlashCommand, _ argument: String) throws {
        switch word {
        case .help: Console.note(SlashCommand.overview)
        case .image: try attach(argument)
        case .system:
            if !argument.isEmpty { conversation.system = argument == "-" ? nil : argument }
            note("system message: \(conversation.system ?? "none")")
        case .model:
            if !argument.isEmpty {
                model = try service.nameOfModel(meantBy: argument, signals: signals)
            }
            if let name = argument.isEmpty ? shownModel : model {
                show(model: name)
            } else {
                note("model: default")
            }
        case .seed:
            if argument == "-" {
                seed = nil
            } else if !argument.isEmpty {
                guard let number = UInt64(argument) else {
                    throw CommandError("/seed takes an integer, or - for a random seed each time.")
                }
                seed = number
            }
            note("seed: \(seed.map(String.init) ?? "random for each response")")
        case .clear:
            clear()
            note("started a new conversation")
        case .chats where argument.isEmpty: Console.note(chats.table)
        case .chats: try resume(number: argument)
        case .forget: try forget(argument)
        case .save: try save(try path(argument, for: word))
        case .load: try load(try path(argument, for: word))
        case .stats: Console.note("(\(TerminalText.shown(last?.stats ?? "no response yet")))")
        case .retry, .exit: break
        }
    }

    /// Prints a chat's status note in interactive use only. Scripts get nothing but the responses.
    private func note(_ text: String) {
        if reader.isInteractive { Console.note("(\(TerminalText.shown(text)))") }
    }

    private func show(model name: String) {
        shownModel = name
        note("model: \(name)")
    }

    /// Returns the file path given to a chat's slash command, with `~` expanded because no shell
    /// has processed it.
    private func path(_ argument: String, for word: SlashCommand) throws -> String {
        guard !argument.isEmpty else { throw CommandError("Usage: \(word.form)") }
        guard argument.hasPrefix("~/"), let home = environmentValue("HOME") else { return argument }
        return home + argument.dropFirst()
    }

    /// Attaches the image files that `/image` names to the user's next message.
    private func attach(_ argument: String) throws {
        guard argument != "-" else {
            attached = []
            return note("no images are attached")
        }
        // A typed path may contain spaces and quotes that are not escaped.
        let typed = try path(argument, for: .image)
        let dropped = try DroppedPaths.paths(in: argument).map { try path($0, for: .image) }
        let isDropped = dropped.contains { unsafe access($0, F_OK) == 0 } || dropped.count == 1
        let paths = unsafe access(typed, F_OK) != 0 && isDropped ? dropped : [typed]
        attached += try paths.map(ChatImage.init(path:))
        note("\(counted(attached.count, "image")) attached to your next message")
    }

    private func save(_ path: String) throws {
        let json = conversation.json
        guard json.utf8.count <= Limits.textFileByteCount else {
            throw CommandError(
                "The conversation exceeds 64 MiB, so it could not be loaded again. Use smaller "
                    + "images.")
        }
        // A typo must not overwrite an unrelated file.
        let isTaken = unsafe access(path, F_OK) == 0
        guard !isTaken || (try? ChatFile(path: path)) != nil else {
            throw CommandError(
                "\(path) already exists and is not a conversation. Choose another name.")
        }
        do throws(SystemError) {
            try Files.write(Array(json.utf8), to: path, mode: 0o600, isShared: true)
        } catch {
            throw CommandError("Cannot save the conversation to \(path): \(error.reason).")
        }
        note("saved \(conversation.messages.count) messages to \(path)")
    }

    private func load(_ path: String) throws {
        let file = try ChatFile(path: path)
        conversation = try Conversation(file)
        (unanswered, kept) = (nil, nil)
        note("loaded \(conversation.messages.count) messages from \(path)")
        if file.tools != .null { note("ignoring its tools, which the chat cannot run") }
        if conversation.isQuestion { note("the last message has no response yet; type /retry") }
    }
}

// MARK: Kept chats

extension ChatSession {
    private func clear() {
        conversation.clear()
        (unanswered, attached, kept) = (nil, [], nil)
    }

    private func keep(model: String) {
        guard isKeeping else { return }
        do { kept = try chats.keep(conversation, model: model, replacing: kept) } catch {
            isKeeping = false
            let reason = (error as? SystemError)?.reason ?? "\(error)"
            Console.note("(this chat is not kept: \(reason))")
        }
    }

    /// Continues a kept chat, and returns its model's name.
    @discardableResult
    private func resume(_ entry: KeptChats.Entry) throws -> String? {
        let chat = try chats.read(entry)
        (conversation, kept, unanswered) = (chat.conversation, entry, nil)
        let count = counted(conversation.messages.count, "message")
        note("continuing \"\(conversation.title)\", with \(count)")
        return chat.model
    }

    private func resume(number: String) throws {
        let entries = chats.entries
        guard let number = Int(number), number > 0, number <= entries.count else {
            throw CommandError("/chats takes a number from its list. Type /chats to see that.")
        }
        guard let name = try resume(entries[number - 1]), name != shownModel else { return }
        try obey(.model, name)
    }

    private func forget(_ argument: String) throws {
        // Someone who names one chat must not lose them all.
        guard argument.isEmpty else {
            throw CommandError("/forget erases all kept chats, and takes no argument.")
        }
        let count = chats.entries.count
        try chats.erase()
        try reader.forget()
        clear()
        note("erased \(counted(count, "chat")) and the input history")
    }
}

// MARK: Responses

extension ChatSession {
    private func ask(_ text: String, about images: [ChatImage]) throws -> Next {
        let before = conversation
        conversation.ask(text, about: images)
        unanswered = nil
        return try answer(orElse: before) { self.unanswered = (text, images) }
    }

    private func retry() throws -> Next {
        if let unanswered { return try ask(unanswered.text, about: unanswered.images) }
        let before = conversation
        let hadAnswer = !conversation.isQuestion
        guard conversation.reopen() else {
            throw CommandError("There is no message to retry.")
        }
        if hadAnswer, let seed { self.seed = seed &+ 1 }
        return try answer(orElse: before) {}
    }

    /// Names the model that is responding in a chat, unless it is the one named last. Warns once
    /// per chat about the tiny built-in demo model, because its quality is low.
    private func introduceModel(_ answer: inout ChatAnswer) {
        guard let model = answer.beginning?.model else { return }
        if model.name != shownModel {
            answer.hideWaiting()
            show(model: model.name)
        }
        for caveat in model.caveats(isRaw: false) where shownCaveats.insert(caveat).inserted {
            answer.hideWaiting()
            Console.note(caveat)
        }
    }

    private func request() throws -> AnswerRequest {
        var request = try settings.request(.chat(conversation.chat), seed: seed)
        (request.model, request.cutsLongChats) = (model, true)
        return request
    }

    /// Streams a chat response to the terminal and adds it to the conversation, even if it is
    /// incomplete. If no text arrives, restores the earlier conversation.
    private func answer(orElse before: Conversation, _ fail: () -> Void) throws -> Next {
        var answer = ChatAnswer()
        defer {
            last = answer
            if answer.text.isEmpty, answer.end == nil {
                conversation = before
                fail()
            } else {
                conversation.answer(answer.text)
                keep(model: model.isEmpty ? answer.beginning?.model.name ?? "" : model)
            }
        }
        answerCount += 1
        let (id, events) = (ClientRequestID(number: answerCount), events)
        signals.claim()
        let trace = settings.flag(.stats) || settings.flag(.verbose) ? AnswerTrace() : nil
        try service.respond(to: try request(), id: id, trace: trace) { events.require((id, $0)) }
        while answer.end == nil {
            let signal = signals.wait(orFor: doorbell, milliseconds: answer.timeoutMilliseconds)
            for update in events.takeAll() where update.id == id {
                try answer.add(update.event)
                if case .began = update.event { introduceModel(&answer) }
            }
            guard let signal else {
                answer.showWaiting()
                continue
            }
            guard answer.end == nil else { continue }
            service.cancel(id)
            answer.close()
            let isStopped = signal == SIGINT && reader.isInteractive
            return isStopped ? .proceed : .leave(Self.interruptedCode)
        }
        answer.close()
        guard let trace else { return .proceed }
        let lines = (trace.answer?.notices ?? []) + [answer.computers(own: own), answer.stats]
        for case let line? in lines { Console.note("(\(line))") }
        return .proceed
    }
}
