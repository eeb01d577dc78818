import Glibc
public import JSON
import Platform
public import Primitives
public import Transformers

/// A model's recommended sampling settings, stored in a file next to the manifest. They are not
/// part of the manifest, because they do not affect a model's identity. A machine therefore has
/// them for models that it imported, but not for models fetched from peers.
extension ModelStore {
    private func advicePath(_ digest: Digest) -> String { "\(path)/manifests/\(digest).sampling" }

    /// A stored model's recommended sampling settings, used where a request specifies none.
    public func advisedSampling(of digest: Digest) -> SamplingDefaults {
        guard let bytes = try? Files.read(advicePath(digest), limit: 1_024),
            let json = try? JSONValue(parsing: bytes)
        else { return lender?.advisedSampling(of: digest) ?? SamplingDefaults() }
        func number(_ name: String) -> Float? { json[name]?.number.map { Float($0) } }
        return SamplingDefaults(
            temperature: number("temperature"), topK: json["top_k"]?.integer,
            topP: number("top_p"), minP: number("min_p"),
            repetitionPenalty: number("repetition_penalty"))
    }

    /// Saves the sampling settings from an imported model's files, replacing any earlier ones.
    func keep(_ advice: SamplingDefaults, of digest: Digest) throws(DataError) {
        try attempt { () throws(SystemError) in
            guard !advice.isEmpty else { return try Files.remove(advicePath(digest)) }
            let line = JSONLine(advice)
            try Files.write(
                Array(line.text.utf8), to: advicePath(digest), mode: .inherited, isDurable: false)
        }
    }
}

extension JSONLine {
    /// Encodes a model's recommended sampling settings as JSON, as in
    /// `{"temperature":0.6,"top_k":20}`.
    public init(_ advice: SamplingDefaults) {
        self.init()
        for (name, value) in advice.values {
            add(name, raw: name == "top_k" ? "\(Int(value))" : JSONText.number(value))
        }
    }
}
