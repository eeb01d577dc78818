import Chats
import Identity
import Platform
import Primitives
import TextGeneration
import Tokenizers
import Transformers

extension OpenedModel {
    /// A short hash of all that shapes a response beside its request and the model's digest, or
    /// nothing if there is no such thing. It is the end of `system_fingerprint`.
    func variant(for request: AnswerRequest, _ precision: Precision) -> String {
        var facts: [String] = []
        if precision != .full { facts.append("formats \(precision.rawValue)") }
        var (advised, plain) = (request.sampling(for: traits), request.sampling)
        (advised.seed, plain.seed) = (0, 0)
        if advised != plain { facts.append("sampling \(hexadecimal(advised.encoded))") }
        if request.images.isEmpty == false, let limit = vision?.tokenLimit {
            facts.append("image tokens \(limit)")
        }
        if case .chat = request.prompts.first {
            // The model's digest covers only its own template.
            let family = text.template?.isUsual == true ? traits.chatTemplate : nil
            if let source = text.replacedTemplate ?? family { facts.append("template " + source) }
            if readsDate { facts.append("day \(SystemClock.wallSeconds() / 86_400)") }
        }
        let bytes = Array(facts.joined(separator: "\n").utf8)
        return facts.isEmpty ? "" : hexadecimal(Array(SHA256.hash(bytes).prefix(4)))
    }
}
