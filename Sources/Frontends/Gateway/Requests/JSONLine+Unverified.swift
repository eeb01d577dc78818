import Chats
import JSON

extension JSONLine {
    /// Marks a response, in any of the APIs, if strangers computed one of its choices unchecked.
    mutating func markIfUnverified(_ ends: [AnswerEnd?]) {
        if ends.contains(where: { $0?.isUnverified == true }) { add("unverified", true) }
    }
}
