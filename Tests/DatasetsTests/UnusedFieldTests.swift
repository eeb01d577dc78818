import Datasets
import Testing

/// Tests which unread fields stop a run. Each file has eight rows, with their number for `#`.
struct UnusedFieldTests {
    private static let pair = #""instruction": "Task #", "output": "Reply #""#
    private static let article = String(repeating: "A sentence of article #. ", count: 8)

    private func verdict(_ fields: String) throws -> String {
        let rows = (0..<8).map { "{\(fields)}\n".replacing("#", with: "\($0)") }
        return try TestModel().refusal(of: rows.joined().utf8)
    }

    @Test(arguments: [
        pair + #", "x": "Is bridge # open?""#, pair + #", "x": ["Bridge # is shut."]"#,
        pair + #", "x": "议会决定关闭第#座桥""#, pair + #", "x": "Reply #, and more of it""#,
        #""text": "How is #?", "x": "Fine, says #""#,
        #""instruction": "Sum up", "output": "Reply #", "x": {"body": "Story number #"}"#,
    ])
    func `unused text that varies stops a run, whatever its name`(fields: String) throws {
        #expect(try verdict(fields).contains("'x' looks like content"))
    }

    @Test(arguments: [
        pair + #", "id": "row-#", "url": "http://a.example/#", "score": #, "kind": "open qa""#,
        pair + #", "text": "Human: Task # Bot: Reply #", "prompt": "Please do Task # now""#,
        pair + #", "at": "Wed Oct 10 20:19:2# 2018", "meta": {"by": "Ann Lee #"}"#,
        #""text": "\#(article)", "title": "The title #""#,
        #""instruction": "Write a poem", "output": "Poem #", "key": "a#""#,
    ])
    func `metadata and repetitions don't`(fields: String) throws {
        #expect(try verdict(fields) == "accepted")
    }

    @Test func `a mark on a response is honored, or stops the run`() throws {
        let (model, record) = (try TestModel(), chat("a", "Wrong", "b", "Right"))
        func marked(_ field: String) -> String {
            record.replacing("Wrong\"", with: "Wrong\", " + field)
        }
        #expect(
            try model.texts(of: marked(#""loss_weight": 0.0"#))
                == model.texts(of: marked(#""weight": 0"#)))
        for text in [marked(#""x": true"#), String(record.dropLast()) + #", "x": [0, 0, 0, 1]}"#] {
            #expect(model.refusal(of: text.utf8).contains("'x' marks some responses"))
            #expect(try model.read(text, format: .chat).examples.count == 1)
        }
        #expect(try model.read(marked(#""x": "me""#)).notes == ["These fields are ignored: 'x'."])
    }
}
