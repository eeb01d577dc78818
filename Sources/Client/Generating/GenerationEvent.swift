public import Gateway
public import MeshNode
public import Pipelines
import Platform
public import Primitives
public import TextGeneration

/// A progress event from the mesh client, for a caller that opens a model and tokenizes prompts
/// itself. A response's last event is `finished` or `failed`.
public enum GenerationEvent: Sendable {
    /// A status line for the waiting user, such as the progress of a download.
    case notice(String)
    /// The requested model is ready for prompts. This is the last event of `AnswerService.open`.
    case modelOpened(OpenedModel)
    /// The vision encoder is working on a prompt's images.
    case encoding(ImageProgress)
    /// A request is waiting for a node that can run the listed layers. `reason` is a status line
    /// for the user.
    case waiting(missing: [LayerRange], reason: String)
    /// The names of the nodes in the user's circle, reported before each chain.
    case nodesNamed(NodeNames)
    /// The listed stages have accepted a request and form its chain. Not reported if the whole
    /// model runs in this process.
    case chainOpened([StageAssignment])
    /// Reports a request's new chain after a failover replaced lost stages. The output is
    /// unaffected.
    case chainRepaired([StageAssignment])
    /// The text that one token adds to the response, in whole characters.
    case text(String)
    case finished(Answer)
    case failed(RequestError)
}

/// A complete response that is held back briefly, until its stages have sent their signed receipts
/// and the measurements of their links.
struct ClosingAnswer {
    private var answer: Answer
    private let request: RequestID?
    private let tell: AnswerService.Watch
    /// The time at which a finished response is delivered even if some of its stages' receipts are
    /// missing.
    let deadline = SystemClock.now() + ServiceSettings.receiptTime

    /// Holds back a finished response until the signed receipts of its stages arrive.
    ///
    /// - Parameter request: nil if the response was canceled, in which case no receipts arrive.
    init(_ answer: Answer, request: RequestID?, tell: @escaping AnswerService.Watch) {
        (self.answer, self.request, self.tell) = (answer, request, tell)
    }

    /// Adds the stages' receipts and link measurements among a node's events to a finished
    /// response. Returns true once it has delivered the response to its requester.
    mutating func take(_ events: [NodeEvent]) -> Bool {
        for event in events {
            switch event {
            case .receiptArrived(let receipt) where receipt.request == request:
                answer.stats.receiptCount += 1
            case .hopMeasured(let hop) where hop.request == request:
                if !answer.stats.hops.contains(where: { $0.from == hop.from }) {
                    answer.stats.hops.append(hop)
                }
            default: break
            }
        }
        let isComplete = request == nil || answer.stats.receiptCount >= answer.chain.count
        guard isComplete || deadline <= SystemClock.now() else { return false }
        deliver()
        return true
    }

    /// Delivers a finished response to its requester, with the stage receipts that have arrived so
    /// far.
    mutating func deliver() {
        let order = answer.chain.map(\.node)
        answer.stats.hops.sort {
            order.firstIndex(of: $0.from) ?? -1 < order.firstIndex(of: $1.from) ?? -1
        }
        tell(.finished(answer))
    }
}
