import Identity
public import Primitives
public import Transformers

/// All that it takes to compute a response again, and who vouches for it. The format is specified
/// in docs/specs/records.md.
public struct ResponseRecord: Sendable {
    /// Why the response has ended. The raw values are in the format.
    public enum Finish: String, Sendable {
        /// At a stop token, or at the end of its grammar.
        case stop
        case stopString = "stop_string"
        case length
        /// For a reason outside the record, such as a quota or an interruption.
        case cut
    }

    public struct Image: Sendable {
        public var file: [UInt8]
        /// The most tokens that it could take, or nil for the model's default.
        public var tokenLimit: Int?

        public init(file: [UInt8], tokenLimit: Int?) {
            (self.file, self.tokenLimit) = (file, tokenLimit)
        }
    }

    /// A public key, and the nonce from which its node ID follows.
    public struct Signer: Sendable {
        let key: PublicKey
        let nonce: UInt64

        public init(key: PublicKey, nonce: UInt64) { (self.key, self.nonce) = (key, nonce) }

        public var id: NodeID { Puzzle.nodeID(of: key, nonce: nonce) }
    }

    /// How a worker's task differs from the rest of the record.
    public struct Task: Sendable {
        var positionLimit: Int
        var tokenLimit: Int
        var hasStopStrings: Bool
        /// The tokens that the worker has generated beyond the response, such as a stop token.
        var furtherIDs: [Int]
    }

    /// What a node has signed.
    public enum Receipt: Sendable {
        case stage(Signer, [UInt8])
        case task(Signer, Task, [UInt8])
    }

    public var modelName = ""
    public var model: Digest
    public var precision = Precision.full
    /// The text of `promptIDs`, and that of `ids`.
    public var prompt = ""
    public var text = ""
    public var promptIDs: [Int] = []
    public var images: [Image] = []
    public var sampling = SamplingSettings.greedy
    public var tokenLimit = 1
    public var stopIDs: [Int] = []
    public var stopStrings: [String] = []
    /// The grammar as an order carries it, or nothing.
    public var grammar: [UInt8] = []
    /// The places in `ids` of the tokens with which a reasoning budget has ended the reasoning.
    public var forcedPlaces: [Int] = []
    public var ids: [Int] = []
    public var finish = Finish.cut
    /// The other computers that have worked on the response. One that was lost has no receipt.
    public var nodes: [(id: NodeID, receipt: Receipt?)] = []

    init(model: Digest) { self.model = model }

    /// How the record departs from one that was made of its request and its tokens, as a clause.
    /// Nil if it doesn't.
    public func fault(comparedWith asked: ResponseRecord) -> String? {
        let (own, right) = (sampling, asked.sampling)
        let facts = [
            ("prompt", promptIDs == asked.promptIDs),
            ("image", images.map(\.file) == asked.images.map(\.file)),
            ("format of activations or KV cache", precision == asked.precision),
            ("seed", own.seed == right.seed), ("logit bias", own.biases == right.biases),
            ("sampling", own == right), ("schema or list of tools", grammar == asked.grammar),
            ("list of stop strings", stopStrings == asked.stopStrings),
            ("list of stop tokens", stopIDs == asked.stopIDs),
            ("reasoning budget", forcedPlaces.isEmpty || !asked.forcedPlaces.isEmpty),
            ("length", ids == asked.ids),
        ]
        return facts.first { !$0.1 }.map { "its \($0.0) is not the request's" }
    }
}

extension Limits {
    /// The most tokens of a record that may be forced instead of sampled.
    static let forcedTokenCount = 32
    /// The size of the largest record or response that is audited. Images make up most of it.
    public static let responseRecordByteCount = 64 << 20
}
