public import Chats
public import Gateway
public import TaskRunning
public import Workloads

/// An API request for embeddings or reranking, with the function that writes its reply.
public enum SequenceCall: Sendable {
    case embed(EmbeddingRequest, reply: @Sendable (Embeddings) -> GatewayReply)
    case rerank(RerankRequest, reply: @Sendable (Ranking) -> GatewayReply)

    public var modelName: String {
        switch self {
        case .embed(let request, _): request.model
        case .rerank(let request, _): request.model
        }
    }

    public var purpose: SequenceModel.Purpose {
        if case .embed = self { .embedding } else { .reranking }
    }

    /// How many bytes of text an embedding or reranking request has to tokenize.
    var byteCount: Int {
        switch self {
        case .embed(let request, _): request.texts.reduce(0) { $0 + $1.utf8.count }
        case .rerank(let request, _):
            request.documents.reduce(0) { $0 + $1.utf8.count + request.queryByteCount }
        }
    }

    /// Tokenizes an embedding or reranking request. Throws if the model can't serve it.
    public func inputs(for model: OpenedSequenceModel) throws(SequenceError) -> [TokenSequence] {
        switch self {
        case .embed(let request, _): try model.inputs(for: request)
        case .rerank(let request, _): try model.inputs(for: request)
        }
    }

    /// The HTTP reply to an embedding or reranking request, from the numbers of each input.
    public func reply(
        _ model: OpenedSequenceModel, inputs: [TokenSequence], outputs: [[Float]]
    ) -> GatewayReply {
        switch self {
        case .embed(let request, let reply):
            let vectors = request.dimensionCount.map { count in
                outputs.map { Self.shortened($0, to: count) }
            }
            return reply(
                Embeddings(
                    model: model.name, vectors: vectors ?? outputs, tokenCount: inputs.tokenCount))
        case .rerank(_, let reply): return reply(model.ranking(of: inputs, outputs))
        }
    }

    /// Truncates an embedding vector to its first `count` dimensions and rescales it to unit
    /// length.
    private static func shortened(_ vector: [Float], to count: Int) -> [Float] {
        let part = vector.prefix(count)
        let length = part.reduce(Float(0)) { $0 + $1 * $1 }.squareRoot()
        return length > 0 ? part.map { $0 / length } : Array(part)
    }
}
