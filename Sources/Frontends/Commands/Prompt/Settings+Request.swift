import Chats
import Platform
import Primitives

extension Settings {
    /// The request for a prompt, with the options that `prompt`, `run` and `chat` share.
    ///
    /// - Parameter seed: nil for a random one.
    func request(_ prompt: AnswerRequest.Prompt, seed: UInt64?) throws -> AnswerRequest {
        let drawn = SystemEntropy.bytes(6).reduce(UInt64(0)) { $0 << 8 | UInt64($1) }
        var request = AnswerRequest(
            model: "", prompts: [prompt], sampling: try sampling(seed: seed ?? drawn))
        request.overrides = try samplingOverrides()
        request.maximumTokenCount = try integer(.maxTokens, in: 1...Limits.positionCount)
        request.stopStrings = list(.stop)
        return request
    }
}
