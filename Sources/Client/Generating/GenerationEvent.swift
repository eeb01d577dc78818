public import Chats
public import MeshNode
public import Pipelines
public import Primitives
public import TextGeneration

/// A progress event from the mesh client, for a caller that opens a model and tokenizes prompts
/// itself. A response's last event is `finished` or `failed`.
public enum GenerationEvent: Sendable {
    /// A status line for the waiting user, such as the progress of a download.
    case notice(String)
    /// The requested model is ready for prompts. This is the last event of `AnswerService.open`.
    indirect case modelOpened(OpenedModel)
    /// The vision encoder is working on a prompt's images.
    case encoding(ImageProgress)
    case reading(PromptProgress)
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
    /// The response has reached `TokenPrompt.heldTokenCount`.
    case held
    case finished(Answer)
    case failed(RequestError)
}
