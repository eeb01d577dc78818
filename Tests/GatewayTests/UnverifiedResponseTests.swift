import Chats
import Gateway
import Testing

struct UnverifiedResponseTests {
    private static let chat = #""max_tokens":5,"messages":[{"role":"user","content":"Hi"}]"#

    @Test(
        arguments: [
            ["/v1/chat/completions", chat], ["/v1/messages", chat], ["/api/chat", chat],
            ["/v1/completions", #""prompt":"Hi""#], ["/api/generate", #""prompt":"Hi""#],
            ["/v1/responses", #""input":"Hi""#],
        ], [false, true])
    func `every API marks an unchecked response once`(request: [String], isStream: Bool) throws {
        let call = TestCall(request[0], #"{"model":"small","stream":\#(isStream),\#(request[1])}"#)
        var events = AnswerEvent.answer("Hel", "lo")
        #expect(try !call.body(events).contains("unverified"))
        events[events.count - 1] = .ended(
            answer: 0,
            AnswerEnd(
                reason: .stop, tokenCount: 2, firstTokenMicroseconds: 1, decodeMicroseconds: 1,
                isUnverified: true))
        #expect(try call.body(events).ranges(of: #""unverified":true"#).count == 1)
    }
}
