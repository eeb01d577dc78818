import Chats
import Generating
import Mailboxes
import Primitives
import Store

/// What generates a chat's responses.
protocol ChatBackend {
    func respond(
        to request: AnswerRequest, id: ClientRequestID,
        onUpdate: @escaping @Sendable (AnswerUpdate<RequestError>) -> Void) throws
    func cancel(_ id: ClientRequestID)
    func nameOfModel(meantBy typed: String, signals: SignalPipe) throws -> String
}

extension AnswerService: ChatBackend {
    func respond(
        to request: AnswerRequest, id: ClientRequestID,
        onUpdate: @escaping @Sendable (AnswerUpdate<RequestError>) -> Void
    ) { ask(request, id: id, onUpdate: onUpdate) }

    /// Resolves a model name that the user typed in a chat to the exact name. The error for an
    /// unknown model lists the available ones.
    func nameOfModel(meantBy typed: String, signals: SignalPipe) throws -> String {
        let doorbell = try Doorbell()
        let answers = Mailbox<[ModelTraits]>(capacity: 1, doorbell: doorbell)
        look { view in answers.post(view.models.filter(\.generatesText)) }
        _ = signals.wait(orFor: doorbell, milliseconds: 3_000)
        let models = answers.next() ?? []
        let names = Set(models.map(\.name) + [EmbeddedModel.name])
        if let name = ModelName.find(typed, among: names) { return name }
        if let model = models.model(meantBy: typed) { return model.name }
        // A digest prefix also identifies a model.
        let digits = ModelName.folded(typed)
        guard digits.count >= 8, models.contains(where: { $0.digest.hasPrefix(digits) }) else {
            let error = RequestError.unknownModel(typed, available: Array(names), isAlone: false)
            throw CommandError("\(error)")
        }
        return digits
    }
}
