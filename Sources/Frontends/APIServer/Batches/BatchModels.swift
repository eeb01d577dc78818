import Chats
public import Gateway
public import Generating
import Mailboxes
import MeshSession
import Platform
import Primitives
import Store
import TaskRunning
import Tasks
import Transformers
import Workloads

/// A model as the requests of a batch name it.
public struct BatchModelName: Hashable, Sendable {
    /// Empty for the default model.
    public let text: String
    /// Nil for generating text.
    let purpose: SequenceModel.Purpose?

    init(_ text: String, _ purpose: SequenceModel.Purpose?) {
        (self.text, self.purpose) = (text, purpose)
    }

    /// The model that a client's settings choose, if they choose one.
    public init?(chosenIn settings: AnswerSettings) {
        guard let name = settings.modelName else { return nil }
        let stored = settings.session.store.models(meantBy: name).first
        self.init(name, stored?.generatesText == false ? stored?.sequencePurpose : nil)
    }
}

/// The model that a name meant when a batch began.
public struct BatchModel: Sendable {
    public let name: String
    public let digest: String
    var advisedSampling = SamplingOverrides()
}

/// A request's model, and which of the client's settings apply to it.
public struct BatchTarget: Hashable {
    public internal(set) var model: BatchModelName
    private var (takesActivations, takesKVCache, hasImages) = (false, false, false)
    /// Whether the request has settings that 0.2.0 ignored, so that its results don't count.
    private var hasLaterSettings = false

    init?(_ work: BatchWork) {
        switch work {
        case .answer(let asked, _):
            model = BatchModelName(asked.model, nil)
            (takesActivations, takesKVCache) = (asked.activations == nil, asked.kvCache == nil)
            hasImages = !asked.images.isEmpty
            hasLaterSettings =
                asked.overrides.extras != SamplingExtras() || asked.ignoresEnd
                || !asked.stopIDs.isEmpty || asked.showsSpecialTokens
                || asked.addsSpecialTokens != nil || !asked.form.isTextOrJSON
        case .sequence(let call): model = BatchModelName(call.modelName, call.purpose)
        case .reply: return nil
        }
    }

    /// The hash of all that determines a result, apart from its request.
    public func fingerprint(with model: BatchModel, _ settings: AnswerSettings) -> String {
        let (advice, precision) = (model.advisedSampling, settings.precision)
        let floats = [advice.temperature, advice.topP, advice.minP, advice.repetitionPenalty]
        var numbers: [Int?] = floats.map { $0.map { Int($0.bitPattern) } } + [advice.topK]
        numbers.append(takesActivations ? Int(precision.activations.rawValue) : nil)
        numbers.append(takesKVCache ? Int(precision.cache.rawValue) : nil)
        numbers.append(hasImages ? settings.imageTokenLimit : nil)
        numbers += advice.suppressedIDs
        var words = [model.digest] + numbers.map { $0?.description ?? "-" }
        if hasLaterSettings { words.append("2") }
        return BatchDigest(of: Array(words.joined(separator: " ").utf8)).text
    }
}

extension ResponseFormat {
    fileprivate var isTextOrJSON: Bool {
        switch self {
        case .text, .json, .schema: true
        case .pattern, .choice: false
        }
    }
}

extension BatchClient {
    /// Finds and opens a model, or returns why the batch can't use it. While the mesh is busy or
    /// out of reach, it keeps trying.
    ///
    /// - Parameter wait: Is called several times a second, with the error after which the search
    ///   is being repeated, if any. It may stop the search.
    public func resolve(_ name: BatchModelName, wait: (GatewayError?) throws -> Void) throws
        -> Result<BatchModel, GatewayError>
    {
        do { try customer?.check(requestedModel: name.text) } catch { return .failure(error) }
        if let purpose = name.purpose {
            return Result { () throws(GatewayError) in
                let model = try sequenceModel(name.text, purpose)
                return BatchModel(name: model.name, digest: model.program.digest.description)
            }
        }
        var (backoff, stall) = (BatchBackoff(at: SystemClock.now()), GatewayError?.none)
        while true {
            switch try open(name.text, wait: { try wait(stall) }) {
            case .success(let model):
                return .success(
                    BatchModel(
                        name: model.name, digest: model.digest,
                        advisedSampling: model.advisedSampling))
            case .failure(.noPeers) where !settings.session.hasChosenMesh():
                let names = settings.session.store.textModelNames
                return .failure(
                    GatewayError(InvalidRequest.unknownModel(name: name.text, available: names)))
            case .failure(let cause):
                let error = GatewayError(cause)
                guard error.isTemporary else { return .failure(error) }
                stall = error
                if backoff.begin(after: error, at: SystemClock.now()) {
                    note("waiting: \(error.message)")
                }
            }
            while backoff.lasts(at: SystemClock.now()) {
                try wait(stall)
                rest()
            }
        }
    }

    private func open(_ name: String, wait: () throws -> Void) throws
        -> Result<ModelTraits, RequestError>
    {
        let found = Mailbox<Result<ModelTraits, RequestError>>(capacity: 1, doorbell: doorbell)
        let (id, notices) = (Self.newID(), Mailbox<String>(capacity: 16))
        service.open(
            name, id: id, account: principal.account(newMeter()), onNotice: { _ = notices.post($0) }
        ) {
            _ = found.post($0)
        }
        defer { service.cancel(id) }
        while true {
            if let result = found.next() { return result }
            notices.takeAll().forEach(noteOccasionally)
            try wait()
            rest()
        }
    }
}
