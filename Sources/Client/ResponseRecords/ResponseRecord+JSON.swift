public import Identity
public import JSON
public import Primitives
import Transformers

/// Why some JSON is not a record that this release can check.
public struct RecordError: Error, CustomStringConvertible {
    public let description: String
    /// Whether a later release may be able to read it.
    public var isNewer = false
}

/// A record as it was read, with its issuer's signature.
public struct SignedRecord: Sendable {
    public let record: ResponseRecord
    public let issuer: NodeID
    /// Whether the issuer has signed exactly these fields.
    public let isSigned: Bool
}

/// Writes and reads records.
extension ResponseRecord {
    private static let arithmetic = "exact-1"
    /// The second format adds the sampling's extras, and is written only if there are any.
    private static let formats = ["bored-record-1", "bored-record-2"]

    /// The record as one line of JSON, signed by its issuer.
    public func json(signedBy keys: NodeKeys) -> String {
        var line = JSONLine()
        let format = Self.formats[sampling.extras.isUsed ? 1 : 0]
        for (name, text) in [
            ("format", format), ("model", modelName), ("model_digest", model.description),
            ("arithmetic", Self.arithmetic), ("activations", precision.activations.name),
            ("kv_cache", precision.cache.name), ("prompt", prompt), ("text", text),
            ("finish", finish.rawValue), ("seed", String(sampling.seed)),
        ] { line.add(name, text) }
        line.add("top_k", min(sampling.topK, Limits.vocabularyCount))
        for (name, path) in Self.numbers { line.add(name, raw: Self.text(sampling[keyPath: path])) }
        let biases = sampling.biases.filter { $0.id < Limits.vocabularyCount }
            .map { "[\($0.id),\(Self.text($0.value))]" }
        line.add("logit_bias", raw: "[" + biases.joined(separator: ",") + "]")
        if sampling.extras.isUsed { sampling.extras.write(to: &line) }
        line.add("max_tokens", tokenLimit)
        line.add("stop_strings", stopStrings)
        line.add("grammar", Base64.text(of: grammar))
        line.add("images", images.map(Self.json))
        for (name, list) in [
            ("stop_tokens", stopIDs), ("prompt_tokens", promptIDs), ("tokens", ids),
            ("forced", forcedPlaces),
        ] { line.add(name, list) }
        line.add("nodes", nodes.map(Self.json))
        line.add(
            "issuer", Self.json(keys.id, Signer(key: keys.signingKey, nonce: keys.puzzleNonce)))
        let fields = (try? JSONValue(parsing: Array(line.text.utf8))) ?? .null
        line.add("signature", Base64.text(of: keys.sign(Self.statement(fields)).bytes))
        return line.text
    }

    private static var numbers: KeyValuePairs<String, KeyPath<SamplingSettings, Float>> {
        [
            "temperature": \.temperature, "top_p": \.topP, "min_p": \.minP,
            "repetition_penalty": \.repetitionPenalty, "frequency_penalty": \.frequencyPenalty,
            "presence_penalty": \.presencePenalty,
        ]
    }

    /// The shortest text that gives the number again when it is read as a Float64 first.
    static func text(_ number: Float) -> String {
        let short = JSONText.number(number)
        return Double(short).map(Float.init) == number ? short : JSONText.number(Double(number))
    }

    private static func json(_ image: Image) -> JSONLine {
        var line = JSONLine()
        line.add("file", Base64.text(of: image.file))
        line.add("token_limit", image.tokenLimit ?? 0)
        return line
    }

    private static func json(_ id: NodeID, _ signer: Signer) -> JSONLine {
        var line = JSONLine()
        line.add("id", id.description)
        line.add("public_key", hexadecimal(signer.key.bytes))
        line.add("nonce", String(signer.nonce))
        return line
    }

    private static func json(_ node: (id: NodeID, receipt: Receipt?)) -> JSONLine {
        var line = JSONLine()
        switch node.receipt {
        case nil: line.add("id", node.id.description)
        case .stage(let signer, let receipt):
            line = json(node.id, signer)
            line.add("stage_receipt", Base64.text(of: receipt))
        case .task(let signer, let task, let receipt):
            line = json(node.id, signer)
            line.add("task_receipt", Base64.text(of: receipt))
            line.add("position_limit", task.positionLimit)
            line.add("max_tokens", task.tokenLimit)
            line.add("has_stop_strings", task.hasStopStrings)
            line.add("further_tokens", task.furtherIDs)
        }
        return line
    }

    /// What the issuer signs. It depends on the values alone, so a record can be reformatted.
    private static func statement(_ record: JSONValue) -> [UInt8] {
        var writer = ByteWriter()
        func write(_ value: JSONValue, without skipped: String? = nil) {
            switch value {
            case .null: writer.write(UInt8(0))
            case .bool(let isTrue): writer.write(UInt8(isTrue ? 2 : 1))
            case .integer, .number:
                writer.write(UInt8(3))
                writer.write(((value.number ?? 0) + 0).bitPattern)
            case .string(let text):
                writer.write(UInt8(4))
                writer.writeString(text)
            case .array(let all):
                writer.write(UInt8(5))
                writer.writeVarint(all.count)
                for element in all { write(element) }
            case .object(let object):
                let members = zip(object.keys, object.values).filter { $0.0 != skipped }
                    .sorted { $0.0.utf8.lexicographicallyPrecedes($1.0.utf8) }
                writer.write(UInt8(6))
                writer.writeVarint(members.count)
                for (name, member) in members {
                    writer.writeString(name)
                    write(member)
                }
            }
        }
        write(record, without: "signature")
        return Array("bored record".utf8) + SHA256.hash(writer.bytes)
    }

    // MARK: reading

    /// Whether some JSON claims to be a record, of any version.
    public static func isRecord(_ value: JSONValue) -> Bool {
        value["format"]?.string?.hasPrefix("bored-record-") == true
    }

    public static func read(_ value: JSONValue) throws(RecordError) -> SignedRecord {
        var fields = try RecordFields(value)
        for (name, known) in [("format", formats), ("arithmetic", [arithmetic])] {
            guard case let text = try fields.string(name), !known.contains(text) else { continue }
            let expected = known.joined(separator: " or ")
            throw RecordError(
                description: "its \(name) is \(JSONText.quoted(text)), not \(expected)",
                isNewer: true)
        }
        var record = ResponseRecord(model: Digest(try fields.hash("model_digest")))
        record.precision = Precision(
            activations: try fields.read("activations") { $0.string.flatMap { .init(name: $0) } },
            cache: try fields.read("kv_cache") { $0.string.flatMap { .init(name: $0) } })
        (record.modelName, record.prompt) = (
            try fields.string("model"), try fields.string("prompt")
        )
        (record.text, record.grammar) = (try fields.string("text"), try fields.bytes("grammar"))
        record.finish = try fields.read("finish") { $0.string.flatMap(Finish.init) }
        (record.sampling, record.tokenLimit) = (
            try sampling(&fields), try fields.count("max_tokens")
        )
        if value["format"]?.string == formats[1] {
            record.sampling.extras = try SamplingExtras(&fields)
        }
        record.stopStrings = try fields.list("stop_strings") { $0.string }
        (record.stopIDs, record.ids) = (
            try fields.counts("stop_tokens"), try fields.counts("tokens")
        )
        record.promptIDs = try fields.counts("prompt_tokens")
        record.forcedPlaces = try fields.counts("forced")
        for value in try fields.list("images", \.self) {
            var image = try RecordFields(value)
            let (file, limit) = (try image.bytes("file"), try image.count("token_limit"))
            record.images.append(Image(file: file, tokenLimit: limit > 0 ? limit : nil))
            try image.finish()
        }
        for value in try fields.list("nodes", \.self) { record.nodes.append(try node(value)) }
        var issuer = try RecordFields(try fields.read("issuer") { $0 })
        let (id, signer) = (NodeID(try issuer.hash("id")), try issuer.signer())
        let signature = try fields.bytes("signature")
        try issuer.finish()
        try fields.finish()
        let isSigned =
            signer.id == id && signature.count == 64
            && CryptoSuite.sodium.verify(Signature(signature), of: statement(value), by: signer.key)
        return SignedRecord(record: record, issuer: id, isSigned: isSigned)
    }

    private static func sampling(_ fields: inout RecordFields) throws(RecordError)
        -> SamplingSettings
    {
        var all: [Float] = []
        for (name, _) in numbers { all.append(try fields.read(name) { $0.number.map(Float.init) }) }
        let biases = try fields.list("logit_bias") { pair -> SamplingSettings.Bias? in
            guard let pair = pair.array, pair.count == 2, let id = pair[0].integer,
                let value = pair[1].number
            else { return nil }
            return .init(id: id, value: Float(value))
        }
        let (topK, seed) = (try fields.count("top_k"), try fields.longNumber("seed"))
        do {
            return try SamplingSettings(
                temperature: all[0], topK: topK, topP: all[1], minP: all[2],
                repetitionPenalty: all[3], frequencyPenalty: all[4], presencePenalty: all[5],
                biases: biases, seed: seed)
        } catch {
            throw RecordError(description: "a sampling setting is out of range")
        }
    }

    private static func node(_ value: JSONValue) throws(RecordError) -> (NodeID, Receipt?) {
        var fields = try RecordFields(value)
        let id = NodeID(try fields.hash("id"))
        var receipt: Receipt?
        if value["stage_receipt"] != nil {
            receipt = .stage(try fields.signer(), try fields.bytes("stage_receipt"))
        } else if value["task_receipt"] != nil {
            let task = Task(
                positionLimit: try fields.count("position_limit"),
                tokenLimit: try fields.count("max_tokens"),
                hasStopStrings: try fields.read("has_stop_strings") { $0.bool },
                furtherIDs: try fields.counts("further_tokens"))
            receipt = .task(try fields.signer(), task, try fields.bytes("task_receipt"))
        }
        try fields.finish()
        return (id, receipt)
    }
}
