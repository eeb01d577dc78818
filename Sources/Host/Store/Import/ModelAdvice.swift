import Circle
import Glibc
public import JSON
import Platform
public import Primitives
public import Transformers

/// A model's recommended sampling settings. They are part of its record and not of its manifest,
/// because they do not affect a model's identity.
extension ModelStore {
    private func advicePath(_ digest: Digest) -> String { "\(path)/manifests/\(digest).sampling" }

    /// A stored model's recommended sampling settings, used where a request specifies none.
    public func advisedSampling(of digest: Digest) -> SamplingDefaults {
        guard let text = readRecord(of: digest)?.sampling ?? Files.text(advicePath(digest)) else {
            return lender?.advisedSampling(of: digest) ?? SamplingDefaults()
        }
        return SamplingDefaults(json: text)
    }

    /// Saves the sampling settings from an imported model's files, replacing any earlier ones.
    func keep(_ advice: SamplingDefaults, of digest: Digest) throws(DataError) {
        try attempt { () throws(SystemError) in
            guard !advice.isEmpty else { return try Files.remove(advicePath(digest)) }
            let line = JSONLine(advice)
            try Files.write(
                Array(line.text.utf8), to: advicePath(digest), mode: .inherited, isDurable: false,
                isShared: true)
        }
    }
}

extension SamplingDefaults {
    init(json text: String) {
        let json = try? JSONValue(parsing: Array(text.utf8))
        func number(_ name: String) -> Float? { json?[name]?.number.map { Float($0) } }
        self.init(
            temperature: number("temperature"), topK: json?["top_k"]?.integer,
            topP: number("top_p"), minP: number("min_p"),
            repetitionPenalty: number("repetition_penalty"))
        let ids = json?["suppress_tokens"]?.array?.compactMap(\.integer) ?? []
        suppressedIDs = Set(ids.filter(Self.isID).prefix(Self.suppressedIDLimit)).sorted()
    }

    var recordText: String { isEmpty ? "" : JSONLine(self).text }
}

extension JSONLine {
    /// Encodes a model's recommended sampling settings as JSON, as in
    /// `{"temperature":0.6,"top_k":20}`.
    public init(_ advice: SamplingDefaults) {
        self.init()
        for (name, value) in advice.values {
            add(name, raw: name == "top_k" ? "\(Int(value))" : JSONText.number(value))
        }
        if !advice.suppressedIDs.isEmpty { add("suppress_tokens", advice.suppressedIDs) }
    }
}
