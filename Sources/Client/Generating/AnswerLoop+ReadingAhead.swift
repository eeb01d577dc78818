import Chats
import MeshNode
import MeshSession
import Pipelines
import Platform
import Primitives
import Runtime
import TextGeneration
import Tokenizers
import Wire

/// A background request that reads an agent's history as its next request will have it.
struct ReadAhead {
    /// The start of these requests' IDs, far from those that callers count through.
    fileprivate static let firstNumber: UInt64 = 1 << 62
    /// Fewer tokens are read as quickly with the next request.
    fileprivate static let leastTokenCount = 64
    /// The most conversations that wait to be read. The oldest gives way.
    fileprivate static let countMaximum = 4

    /// The chain that has computed the last turn, and the tokens that it therefore has cached.
    let chain: [StageAssignment]
    fileprivate let cachedIDs: [Int]
    /// The tokens to read, once they are known.
    fileprivate var ids: [Int] = []
}

/// Many chat templates rewrite an agent's task once a user message follows it, mostly by dropping
/// the reasoning. While the user types, the rewritten history goes into the prompt cache.
extension AnswerLoop {
    /// Starts to read ahead if a response hands the turn to an agent's user. Customers don't get
    /// that, because nobody would pay for it.
    mutating func readAhead(after answer: Answer, of request: RunningRequest) {
        guard !request.isBackground, request.account == nil, let model = request.model,
            session.loop.node.settings.allowsPrefixCache,
            let asked = request.asked.followUp(
                to: answer.text, from: model.traits,
                promptEnd: model.text.end(ofPrompt: answer.promptIDs))
        else { return }
        let earlier = readsAhead.map(\.id).sorted { $0.number < $1.number }
        for id in earlier.dropLast(ReadAhead.countMaximum - 1) { remove(id) }
        readAheadCount += 1
        let id = ClientRequestID(number: ReadAhead.firstNumber + readAheadCount)
        let next = RunningRequest(id, .answer(asked) { _ in })
        next.readAhead = ReadAhead(chain: answer.chain, cachedIDs: answer.promptIDs + answer.ids)
        next.usableContextLength = request.usableContextLength
        requests[id] = next
        read(id, ModelCache.Outcome.success(model))
    }

    /// Takes note of a tokenized prompt. An interactive one takes over from the request that reads
    /// its history ahead. Returns false for such a request if it has too little to read.
    mutating func admit(
        _ prompt: inout [Int], amongReadsAhead request: RunningRequest, _ model: OpenedModel
    ) -> Bool {
        // A recurrent state is of use only to a prompt that starts with all that it has read.
        let mark = Array(AnswerRequest.replyPlaceholder.utf8)
        if request.readAhead != nil,
            let end = prompt.lastIndex(where: {
                model.text.tokenizer.bytes(of: $0, skipSpecial: false).contains(mark)
            })
        {
            prompt.removeSubrange(end...)
        }
        let ids = prompt
        func commonCount(_ other: [Int]) -> Int { zip(ids, other).prefix { $0 == $1 }.count }
        guard let own = request.readAhead else {
            for other in request.isBackground ? [] : readsAhead {
                guard let ahead = other.readAhead, other.model?.digest == model.digest,
                    commonCount(ahead.ids) > commonCount(ahead.cachedIDs)
                else { continue }
                remove(other.id)
            }
            return true
        }
        guard ids.count - commonCount(own.cachedIDs) >= ReadAhead.leastTokenCount else {
            remove(request.id)
            return false
        }
        request.readAhead?.ids = ids
        recentChains.add(own.chain, of: model.digest, prompt: ids, at: SystemClock.now())
        return true
    }

    /// Gives up reading ahead once its layers are gone, because it is worth loading or waking
    /// nothing. Returns whether it did.
    mutating func dropReadAhead(_ request: RunningRequest, after event: NodeEvent) -> Bool {
        guard request.readAhead != nil, case .requestWaiting = event else { return false }
        return remove(request.id) != nil
    }

    private var readsAhead: [RunningRequest] { requests.values.filter { $0.readAhead != nil } }
}
