public import JSON
import Platform
public import Primitives
public import Transformers

/// What a model's makers advise, in a file beside the manifest. Manifests have no place for it:
/// they name a model, which is the same with other advice. So a computer knows it of the models
/// that it imported, and not of those that it fetched from peers.
extension ModelStore {
    private func advicePath(_ digest: Digest) -> String { "\(path)/manifests/\(digest).sampling" }

    /// How to choose the tokens of a stored model where a request doesn't say it.
    public func advisedSampling(of digest: Digest) -> SamplingDefaults {
        guard let bytes = try? Files.read(advicePath(digest), limit: 1_024),
            let json = try? JSONValue(parsing: bytes)
        else { return SamplingDefaults() }
        func number(_ name: String) -> Float? { json[name]?.number.map { Float($0) } }
        return SamplingDefaults(
            temperature: number("temperature"), topK: json["top_k"]?.integer,
            topP: number("top_p"), minP: number("min_p"),
            repetitionPenalty: number("repetition_penalty"))
    }

    /// Keeps what the files of an imported model advise, in place of what was advised before.
    func keep(_ advice: SamplingDefaults, of digest: Digest) throws(DataError) {
        try attempt { () throws(SystemError) in
            guard !advice.isEmpty else { return try Files.remove(advicePath(digest)) }
            let line = JSONLine(advice)
            try Files.write(Array(line.text.utf8), to: advicePath(digest), isDurable: false)
        }
    }
}

extension JSONLine {
    /// `{"temperature":0.6,"top_k":20}`
    public init(_ advice: SamplingDefaults) {
        self.init()
        for (name, value) in advice.values {
            add(name, raw: name == "top_k" ? "\(Int(value))" : JSONText.number(value))
        }
    }
}
