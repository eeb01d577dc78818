import Chats
import Generating
import Mailboxes
import Platform
import Primitives
import Store
import Transformers

/// What generates a chat's responses.
protocol ChatBackend {
    func respond(
        to request: AnswerRequest, id: ClientRequestID, trace: AnswerTrace?,
        onUpdate: @escaping @Sendable (AnswerUpdate<RequestError>) -> Void) throws
    func cancel(_ id: ClientRequestID)
    func nameOfModel(meantBy typed: String, signals: SignalPipe) throws -> String
}

extension AnswerService: ChatBackend {
    func respond(
        to request: AnswerRequest, id: ClientRequestID, trace: AnswerTrace?,
        onUpdate: @escaping @Sendable (AnswerUpdate<RequestError>) -> Void
    ) { ask(request, id: id, trace: trace, onUpdate: onUpdate) }

    /// Throws if nobody has a model, before the user has typed a message for it.
    func requireModel(_ name: String) throws {
        let (changes, id) = (Wakeup(), ClientRequestID(number: .max))
        // Nil once the model is known to exist.
        let events = Mailbox<RequestError?>(capacity: 1) { changes.signal() }
        open(name, id: id, account: nil, onNotice: { _ in events.post(nil) }) {
            if case .failure(let error) = $0 { events.post(error) } else { events.post(nil) }
        }
        defer { cancel(id) }
        changes.wait(until: SystemClock.now() + .seconds(10)) { events.count > 0 }
        guard case let error?? = events.next(), case .unknownModel = error else { return }
        throw CommandError(
            "\(error) To look for it on Hugging Face, run: bored pull "
                + shellQuoted(name)
        )
    }

    /// Resolves a model name that the user typed in a chat to the exact name. The error for an
    /// unknown model lists the available ones.
    func nameOfModel(meantBy typed: String, signals: SignalPipe) throws -> String {
        let doorbell = try Doorbell()
        let answers = Mailbox<MeshView>(capacity: 1, doorbell: doorbell)
        look { answers.post($0) }
        _ = signals.wait(orFor: doorbell, milliseconds: 3_000)
        let view = answers.next()
        let models = view?.models.filter(\.generatesText) ?? []
        let names = Set(models.map(\.name) + [EmbeddedModel.name])
        if let name = ModelName.find(typed, among: names) { return name }
        guard let model = models.model(meantBy: typed) else {
            let error = RequestError.unknownModel(typed, available: Array(names), isAlone: false)
            throw CommandError(view?.failure(of: typed) ?? "\(error)")
        }
        return ModelName.selects(typed, digest: model.digest) ? ModelName.folded(typed) : model.name
    }
}
