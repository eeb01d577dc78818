public import Primitives

/// Who may see a piece of the user's data. It is the one answer to "may this leave the computer?"
public enum Audience: Hashable, Sendable {
    /// This process and the node that runs on the same computer.
    case thisComputer
    /// This computer and the nodes that the user has named as trusted.
    case nodes([NodeID])
    case mesh

    /// What a client is about to hand out.
    public enum Content: Hashable, Sendable {
        /// A prompt's activations, from which each stage can recover the text.
        case prompt(canRunHere: Bool)
        /// The input and output of a prompt's private layers.
        case privateLayers
        /// A task's whole input: texts to embed or rerank, a tile of an image, training examples,
        /// or a job's program and data.
        case task
    }

    /// What the user has decided about privacy.
    public struct Choices: Hashable, Sendable {
        public var isAlone: Bool
        /// Whether the user or the local node has joined a mesh, invited someone or named a peer.
        /// If not, the only peers are whoever is on the local network.
        public var hasChosenMesh: Bool
        public var privateLayerCount: PrivateLayerCount
        public var trustedNodes: [NodeID]

        public init(
            isAlone: Bool, hasChosenMesh: Bool, privateLayerCount: PrivateLayerCount,
            trustedNodes: [NodeID]
        ) {
            self.isAlone = isAlone
            self.hasChosenMesh = hasChosenMesh
            self.privateLayerCount = privateLayerCount
            self.trustedNodes = trustedNodes
        }
    }

    public init(of content: Content, given choices: Choices) {
        switch (content, choices.privateLayerCount) {
        case _ where choices.isAlone: self = .thisComputer
        case (.prompt(let canRunHere), _):
            self = canRunHere && !choices.hasChosenMesh ? .thisComputer : .mesh
        case (.privateLayers, .trusted): self = .nodes(choices.trustedNodes)
        case (.privateLayers, _): self = .thisComputer
        case (.task, .none): self = choices.hasChosenMesh ? .mesh : .thisComputer
        // A task has no layers behind which its input could be hidden.
        case (.task, _): self = .thisComputer
        }
    }

    /// The only peers that may see the data, or nil for any peer.
    public func peers(localNode: NodeID?) -> [NodeID]? {
        let local = localNode.map { [$0] } ?? []
        return switch self {
        case .thisComputer: local
        case .nodes(let named): local + named
        case .mesh: nil
        }
    }
}

/// How many layers at each end of a model a client keeps away from untrusted nodes.
public enum PrivateLayerCount: Hashable, Sendable {
    case none
    /// A privacy setting that runs this many layers at each end of a model in the client's process.
    case local(Int)
    /// A privacy setting that runs as many of a model's first and last layers in the client's
    /// process as fit in half of the machine's memory.
    case fitting
    /// A privacy setting that runs this many layers at each end of a model on nodes that the user
    /// trusts.
    case trusted(Int)
}
