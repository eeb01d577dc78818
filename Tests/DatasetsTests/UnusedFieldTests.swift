import Datasets
import Tables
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

    private static let same = #""instruction": "Grade the score", "output": "Reply #""#
    private static let poem = #""instruction": "Write a poem", "output": "Poem #""#

    @Test(arguments: [
        (same + #", "x": "c#cc1""#, "'x'"), (same + #", "x": #"#, "'x'"),
        (same + #", "x": [#, 2]"#, "'x'"), (same + #", "date": "2024-01-1#""#, "'date'"),
        (same + #", "meta": {"id": #, "In": "a#"}"#, "'meta.In'"),
        (same + #", "id": #, "score": #"#, "'score'"),
        (#""prompt": "Give the plural", "completion": "cat#s", "x": "cat#""#, "'x'"),
        (chat("Name it", "Reply #").dropFirst().dropLast() + #", "x": #"#, "'x'"),
        (
            #""messages": [{"role": "user", "content": "Name it", "x": #}, "#
                + #"{"role": "assistant", "content": "Reply #", "y": #}]"#, "'x'"
        ),
    ])
    func `a field that tells equal prompts apart stops a run`(fields: String, name: String) throws {
        #expect(try verdict(fields).contains("differ in \(name), which"))
    }

    @Test func `inputs are found beside several instructions, and if they only work together`()
        throws
    {
        let rows = (0..<48).map { "Task \($0 / 4),\($0 % 2),\($0 / 2 % 2),\($0 % 2 + $0 / 2 % 2)" }
        let table = (["Instruction,m,n,output"] + rows).joined(separator: "\n")
        let model = try TestModel()
        #expect(model.refusal(of: table.utf8).contains("differ in 'm', 'n', which"))
        #expect(
            model.refusal(of: table.replacing(",n,", with: ",id,").utf8).hasSuffix(
                "--column prompt=Instruction --column context=m --column response=output, or "
                    + "leave it out with --format alpaca."))
        #expect(
            try model.read(table, format: .alpaca).omissions.phrases
                == ["2 unused columns: 'm', 'n'"])
    }

    @Test(arguments: [
        poem + #", "rowID": "a#", "created_at": 170#, "score": 0.#, "kind": "verse""#,
        poem + #", "time": "2024-01-02 10:0#", "_id": {"$oid": "a#"}, "meta": {"ratings": [#]}"#,
        poem + #", "text": "Human: Write a poem Bot: Poem #""#,
        #""instruction": "Greet", "output": "Hello", "x": #"#,
        #""system": "Be no. #", "instruction": "Greet", "output": "Hello #", "x": #"#,
    ])
    func `several good responses may have IDs, times and scores`(fields: String) throws {
        #expect(try verdict(fields) == "accepted")
    }

    @Test func `a stray repetition stops a run only for a column that few others have`() throws {
        func refusal(columnFrom first: Int) throws -> String {
            let rows = (0..<30).map {
                "Task \(min($0, 28)),Reply \($0),\($0 < first ? "" : "\($0)")"
            }
            let table = (["prompt,response,x"] + rows).joined(separator: "\n")
            return try TestModel().refusal(of: table.utf8)
        }
        #expect(try refusal(columnFrom: 0) == "accepted")
        #expect(try refusal(columnFrom: 29).contains("line 30 of data"))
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
        #expect(try model.read(marked(#""x": "me""#)).omissions.phrases == ["1 unused column: 'x'"])
    }
}
