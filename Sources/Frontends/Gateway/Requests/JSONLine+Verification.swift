import Chats
import JSON

extension JSONLine {
    /// Adds to a response, in any of the APIs, the records of its choices if it has any, and a mark
    /// if strangers computed one of them unchecked.
    mutating func addVerification(of ends: [AnswerEnd?]) {
        if ends.contains(where: { $0?.isUnverified == true }) { add("unverified", true) }
        let records = ends.compactMap { $0?.record }
        if !records.isEmpty { add("records", raw: "[" + records.joined(separator: ",") + "]") }
    }
}
