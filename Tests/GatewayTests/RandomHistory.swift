import Chats
import JSON
import Primitives

/// A history that an agent might keep, with the flaws that interruptions and compaction leave. It
/// can be written in each chat API. Every text is a marker that occurs only once.
struct RandomHistory {
    struct Call {
        var id: String
        var arguments: String
    }

    enum Item {
        case system(String)
        case user(String, hasDamagedImage: Bool = false)
        case assistant(String, thoughts: String?, [Call])
        case result(String, id: String)
        /// The record of a tool that another server ran.
        case foreign

        var text: String {
            switch self {
            case .system(let text), .user(let text, _), .assistant(let text, _, _),
                .result(let text, _):
                text
            case .foreign: ""
            }
        }
    }

    static let paths = ["/v1/chat/completions", "/v1/responses", "/v1/messages", "/api/chat"]
    private static let efforts = ["none", "minimal", "low", "medium", "high", "xhigh", "max"]
    private static let arguments = [
        #"{"text": "a"}"#, #"{"text": "a", "count": 3}"#, #"{"text": "hel"#, "", "null", "[1]",
        #""{\"text\": \"a\"}""#,
    ]

    var items: [Item] = []
    /// The number of items in each of the agent's requests.
    private(set) var requestCounts: [Int] = []
    private let effort: String
    private var markerCount = 0

    init(seed: UInt64) {
        var random = SeededRandom(seed: seed)
        effort = Self.efforts[random.below(Self.efforts.count)]
        if random.below(4) > 0 { items.append(.system(marker())) }
        switch random.below(5) {
        case 0: addRound(&random)
        case 1: items.append(.result(marker(), id: "trimmed"))
        default: items.append(.user(marker(), hasDamagedImage: random.below(3) == 0))
        }
        for _ in 0..<4 {
            addRound(&random)
            if random.below(3) == 0 { items.append(.system(marker())) }
            requestCounts.append(items.count)
        }
    }

    private mutating func marker() -> String {
        markerCount += 1
        return "zq\(100 + markerCount)"
    }

    /// Adds a response, and what the agent sends back.
    private mutating func addRound(_ random: inout SeededRandom) {
        if random.below(6) == 0 { items.append(.foreign) }
        let calls = (0..<[0, 1, 1, 2, 3][random.below(5)]).map { number in
            Call(
                id: "call_\(items.count)_\(number)",
                arguments: Self.arguments[random.below(Self.arguments.count)])
        }
        let text = random.below(calls.isEmpty ? 8 : 2) > 0 ? marker() : ""
        items.append(.assistant(text, thoughts: random.below(2) == 0 ? "Hm." : nil, calls))
        // The user may interrupt the tools, and a result may outlive its call.
        let answered = random.below(6) == 0 ? calls.dropLast() : calls[...]
        for call in answered {
            items.append(.result(random.below(8) > 0 ? marker() : "", id: call.id))
        }
        if random.below(10) == 0 { items.append(.result(marker(), id: "trimmed")) }
        if answered.isEmpty || random.below(5) == 0 { items.append(.user(marker())) }
    }

    // MARK: the APIs

    /// The body of a request with some of the history's items.
    func body(_ items: [Item], for path: String) -> String {
        let schema = #"{"type":"object","properties":{"text":{"type":"string"}}}"#
        let about = #""name":"find","description":"Finds.""#
        let (function, effort) = (about + #","parameters":\#(schema)"#, JSONText.quoted(effort))
        let fields =
            switch path {
            case "/v1/responses":
                #""input":\#(Self.list(items.flatMap(Self.responses))),"#
                    + #""reasoning":{"effort":\#(effort)},"#
                    + #""tools":[{"type":"function",\#(function)}]"#
            case "/v1/messages":
                #""messages":\#(Self.list(items.map(Self.anthropic))),"#
                    + #""output_config":{"effort":\#(effort)},"#
                    + #""tools":[{\#(about),"input_schema":\#(schema)}]"#
            default:
                #""messages":\#(Self.list(items.compactMap(Self.chat))),"#
                    + #""reasoning_effort":\#(effort),"think":\#(effort),"#
                    + #""tools":[{"function":{\#(function)}}]"#
            }
        return #"{"model":"m",\#(fields)}"#
    }

    private static func list(_ values: [String]) -> String {
        "[" + values.joined(separator: ",") + "]"
    }

    private static func user(_ text: String, hasDamagedImage: Bool) -> String {
        let image = hasDamagedImage ? #"{"type":"image","source":{"data":"iVBORw0KGgo="}},"# : ""
        return #"{"role":"user","content":[\#(image){"type":"text","text":"\#(text)"}]}"#
    }

    private static func chat(_ item: Item) -> String? {
        switch item {
        case .system(let text): return #"{"role":"system","content":"\#(text)"}"#
        case .user(let text, let isDamaged): return user(text, hasDamagedImage: isDamaged)
        case .assistant(let text, let thoughts, let calls):
            let calls = calls.map { call in
                #"{"id":"\#(call.id)","function":{"name":"find","#
                    + #""arguments":\#(JSONText.quoted(call.arguments))}}"#
            }
            let thoughts = thoughts.map(JSONText.quoted) ?? "null"
            return #"{"role":"assistant","content":"\#(text)","tool_calls":\#(list(calls)),"#
                + #""reasoning_content":\#(thoughts),"thinking":\#(thoughts)}"#
        case .result(let text, let id):
            return #"{"role":"tool","tool_call_id":"\#(id)","content":"\#(text)"}"#
        case .foreign: return nil
        }
    }

    private static func responses(_ item: Item) -> [String] {
        switch item {
        case .system(let text): return [#"{"role":"developer","content":"\#(text)"}"#]
        case .user(let text, let isDamaged): return [user(text, hasDamagedImage: isDamaged)]
        case .assistant(let text, let thoughts, let calls):
            let words = [
                #"{"type":"reasoning","content":[{"text":"\#(thoughts ?? "")"}]}"#,
                #"{"role":"assistant","content":"\#(text)"}"#,
            ]
            return words
                + calls.map { call in
                    #"{"type":"function_call","call_id":"\#(call.id)","name":"find","#
                        + #""arguments":\#(JSONText.quoted(call.arguments))}"#
                }
        case .result(let text, let id):
            return [#"{"type":"function_call_output","call_id":"\#(id)","output":"\#(text)"}"#]
        case .foreign: return [#"{"type":"web_search_call","action":{"query":"news"}}"#]
        }
    }

    private static func anthropic(_ item: Item) -> String {
        switch item {
        case .system(let text): return #"{"role":"system","content":"\#(text)"}"#
        case .user(let text, let isDamaged): return user(text, hasDamagedImage: isDamaged)
        case .assistant(let text, let thoughts, let calls):
            let words = [
                #"{"type":"thinking","thinking":"\#(thoughts ?? "")"}"#,
                #"{"type":"text","text":"\#(text)"}"#,
            ]
            let uses = calls.map { call in
                let input = (try? JSONValue(parsing: Array(call.arguments.utf8)))?.text
                return #"{"type":"tool_use","id":"\#(call.id)","name":"find","#
                    + #""input":\#(input ?? JSONText.quoted(call.arguments))}"#
            }
            return #"{"role":"assistant","content":\#(list(words + uses))}"#
        case .result(let text, let id):
            let block = #"{"type":"tool_result","tool_use_id":"\#(id)","content":"\#(text)"}"#
            return #"{"role":"user","content":[\#(block)]}"#
        case .foreign: return #"{"role":"assistant","content":[{"type":"server_tool_use"}]}"#
        }
    }
}
