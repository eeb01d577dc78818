import APIServer
import Chats
import Gateway
import Generating
import JSON
import Platform
import Primitives
import ResponseRecords
import Store
import Tables
import TaskRunning
import Transformers
import Wire

/// The requests that a sample of records should answer.
struct AuditedRequests {
    /// The requests of a batch that have no line in its results.
    private(set) var missingCount = 0
    private var requests: [JSONValue?: (url: String?, body: JSONObject)] = [:]

    /// Reads a batch's input, or a file with one request.
    init(at path: String, for sample: RecordSample) throws {
        let wanted = Set(sample.entries.map(\.customID))
        var table = try BatchInput(paths: [path], excluding: []).open()
        while let row = try table.next() {
            if let body = (try? row.value.get())?.object, body["custom_id"] == nil {
                requests[nil] = (nil, body)
                continue
            }
            let request = try BatchRequest(row)
            if !sample.customIDs.contains(request.customID) { missingCount += 1 }
            guard wanted.contains(request.customID) else { continue }
            requests[request.customID] = (request.url, request.body)
        }
    }

    /// How a record, or the response around it, departs from its request. Nil if neither does.
    func fault(
        in entry: RecordSample.Entry, _ replay: AnswerReplay, of model: StoredModel,
        _ store: ModelStore
    ) throws -> String? {
        guard var (url, body) = requests[entry.customID] else {
            return "it answers none of the requests"
        }
        let response = entry.response
        let records = response.records.compactMap { try? ResponseRecord.read($0).record }
        guard records.count == response.records.count else {
            return "another record of its response can't be read"
        }
        // A client may have assembled the stream that it asked for.
        if !response.isStream { body.set(.null, for: "stream_options") }
        body.set(.bool(response.isStream), for: "stream")
        url = url ?? Self.path(of: response.head, body)
        let now = Int(SystemClock.wallSeconds())
        // A request without a seed gets the record's.
        let call = GatewayCall(
            method: "POST", path: url ?? "", body: Array(JSONText.of(.object(body)).utf8),
            drawnSeed: records[0].sampling.seed << 11, identifier: "", secondsSince1970: now)
        guard case .answer(let asked, var writer) = try? Gateway.action(for: call) else {
            return "its request is not a valid one for \(call.path)"
        }
        guard Self.mayMean(asked.model, model, in: store) else {
            return "its model is not the request's"
        }
        let time = response.head["created"]?.integer.map { min(now, max(0, $0)) + 86_400 } ?? now
        let outcome: AnswerReplay.Outcome?
        do { outcome = try replay.replay(asked, with: records, at: time) } catch {
            if error is DataError { throw error }
            return "its request does not suit the model (\(error))"
        }
        guard let outcome else { return "its request asks for another number of choices" }
        let pair = (records[entry.choice], outcome.records[entry.choice])
        if let fault = pair.0.fault(comparedWith: pair.1) { return fault }
        guard !outcome.isCutShort else { return "its response ends before the request's limit" }
        let text = outcome.updates.map { writer.write($0.mapFailure { GatewayError($0) }) }.joined()
        let right = ShownContent(RecordSample.documents(in: text + writer.finish()))
        return response.shown?.fault(comparedWith: right)
    }

    /// A name that this computer does not know is the server's affair, unless it is a digest.
    private static func mayMean(_ name: String, _ model: StoredModel, in store: ModelStore) -> Bool
    {
        let manifest = model.manifest
        if let digest = Bytes32(hexadecimal: name) { return Digest(digest) == manifest.digest }
        let meant = name.isEmpty ? [] : store.models(meantBy: name)
        return meant.isEmpty || meant.contains { $0.manifest.name == manifest.name }
    }

    /// The route of a response, by its form. For a bare record, only the request can tell.
    private static func path(of response: JSONValue, _ request: JSONObject) -> String {
        let (isChat, type) = (request["messages"] != nil, response["type"]?.string ?? "")
        if request["input_prefix"] != nil || request["input_suffix"] != nil { return "/infill" }
        if response["done"] != nil { return isChat ? "/api/chat" : "/api/generate" }
        if type.hasPrefix("message") { return "/v1/messages" }
        if request["input"] != nil { return "/v1/responses" }
        if isChat { return "/v1/chat/completions" }
        let isNative = response["choices"] == nil && !ResponseRecord.isRecord(response)
        return isNative ? "/completion" : "/v1/completions"
    }
}
