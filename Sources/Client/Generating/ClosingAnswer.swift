import MeshNode
import Pipelines
import Platform
import Primitives
import TextGeneration

/// A complete response that is held back briefly, until its stages have sent their signed receipts
/// and the measurements of their links.
struct ClosingAnswer {
    private var answer: Answer
    private let request: RequestID?
    private let report: (Answer) -> Void
    /// The time at which a finished response is delivered even if some of its stages' receipts are
    /// missing.
    let deadline = SystemClock.now() + AnswerSettings.receiptTime

    /// Holds back a finished response until the signed receipts of its stages arrive.
    ///
    /// - Parameter request: nil if the response was canceled, in which case no receipts arrive.
    init(_ answer: Answer, request: RequestID?, report: @escaping (Answer) -> Void) {
        (self.answer, self.request, self.report) = (answer, request, report)
    }

    /// Adds the stages' receipts and link measurements among a node's events to a finished
    /// response. Returns true once it has delivered the response to its requester.
    mutating func take(_ events: [NodeEvent]) -> Bool {
        for event in events {
            switch event {
            case .receiptArrived(let receipt) where receipt.request == request:
                answer.stats.receiptCount += 1
                answer.receipts.append(receipt)
            case .hopMeasured(let hop) where hop.request == request:
                if !answer.stats.hops.contains(where: { $0.from == hop.from }) {
                    answer.stats.hops.append(hop)
                }
            case .groupReported(let id, let stage, let status) where id == request:
                answer.stats.groups[stage] = status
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
        report(answer)
    }
}
