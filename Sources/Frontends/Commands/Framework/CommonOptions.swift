import Identity
import Gateway
import JSON
import MeshNode
import Primitives
import Runtime
import Tensors
import Transformers

/// Options that several commands take.
extension OptionSpecification {
    static let json = OptionSpecification("json", .flag, "one JSON object per line")
    static let config = OptionSpecification(
        "config", .value("FILE"), "a JSON object of option names and values")
    static let data = OptionSpecification(
        "data", .value("DIR"), "the data directory: keys, peers and models; by default ~/.bored")
    static let swarm = OptionSpecification(
        "swarm", .value("NAME"),
        "the swarm to join: only nodes of the same swarm talk to each other", standard: "public")
    static let peers = OptionSpecification(
        "peer", .list("ADDR:PORT"), "a node to join through; a name may have several addresses")
    static let threads = OptionSpecification(
        "threads", .value("N"),
        "threads to compute with; by default as many as this machine or container may use")
    static let kernel = OptionSpecification(
        "kernel", .value("LEVEL"),
        "scalar, avx2, avx512bw, avx512 or neon; by default the best one of this processor")

    static let activations = OptionSpecification(
        "activations", .value("FORMAT"),
        "precision of the activations: f32, bf16 or q8. Smaller formats are faster on slow links, "
            + "and change the output slightly", standard: "f32")
    static let wait = OptionSpecification(
        "wait", .value("SECONDS"),
        "how long to wait for busy nodes and missing layers; unless this is set, a node that goes "
            + "silent in mid-response gets 40", standard: "15")

    /// Several lists in one: a long `+` of literals takes the compiler seconds.
    static func joined(_ parts: [OptionSpecification]...) -> [OptionSpecification] {
        parts.flatMap { $0 }
    }
}

/// The sampling options of every command that generates text.
enum SamplingOptions {
    /// The options, with the command's defaults.
    static func all(temperature: String, topP: String) -> [OptionSpecification] {
        [
            .init(
                "temperature", .value("T"), "0 always takes the most likely token",
                standard: temperature),
            .init(
                "top-p", .value("P"), "sample from the most likely tokens that make up this share",
                standard: topP),
            .init(
                "top-k", .value("K"), "sample from the K most likely tokens; 0 for all",
                standard: "0"),
            .init(
                "min-p", .value("P"),
                "sample from tokens at least P times as likely as the best one",
                standard: "0"),
            .init(
                "repetition-penalty", .value("R"),
                "above 1, makes tokens that occurred before less likely, also those of the prompt",
                standard: "1"
            ),
            .init(
                "frequency-penalty", .value("F"),
                "subtracted from a token's logit for each time that it was chosen",
                standard: "0"),
            .init(
                "presence-penalty", .value("F"),
                "subtracted from a token's logit once it was chosen",
                standard: "0"),
            .init(
                "logit-bias", .list("ID=B"), "added to the logit of the token ID",
                plural: "logit-biases"),
        ]
    }
}

extension OptionSpecification {
    static let likelihood = OptionSpecification(
        "logprobs", .value("K"),
        "with --json, the log probability of each token and of the K most likely ones")
}

extension Settings {
    /// The value of `--logprobs`.
    func likelihoodCount() throws -> Int? {
        try integer("logprobs", in: 0...Limits.likelihoodCount)
    }

    /// What somebody set of the sampling options: the model's makers advise on the rest.
    func samplingWishes() throws -> SamplingOverrides {
        let values = try sampling(seed: 0)
        var wishes = SamplingOverrides()
        if isSet("temperature") { wishes.temperature = values.temperature }
        if isSet("top-k") { wishes.topK = values.topK }
        if isSet("top-p") { wishes.topP = values.topP }
        if isSet("min-p") { wishes.minP = values.minP }
        if isSet("repetition-penalty") { wishes.repetitionPenalty = values.repetitionPenalty }
        if isSet("frequency-penalty") { wishes.frequencyPenalty = values.frequencyPenalty }
        if isSet("presence-penalty") { wishes.presencePenalty = values.presencePenalty }
        return wishes
    }

    /// The values of the sampling options; of those that nobody set, what a model's makers advise.
    func sampling(
        seed: UInt64, advised: SamplingDefaults = SamplingDefaults()
    ) throws -> SamplingSettings {
        func advice<Value>(_ name: String, _ value: Value?) -> Value? { isSet(name) ? nil : value }
        func number(_ name: String, _ range: ClosedRange<Double>, _ standard: Float) throws -> Float
        {
            Float(try self.number(name, in: range) ?? Double(standard))
        }
        do {
            return try SamplingSettings(
                temperature: try advice("temperature", advised.temperature)
                    ?? number("temperature", 0...100, 0),
                topK: try advice("top-k", advised.topK) ?? integer("top-k", in: 0...1_000_000) ?? 0,
                topP: try advice("top-p", advised.topP)
                    ?? Float(self.number("top-p", above: 0, upTo: 1) ?? 1),
                minP: try advice("min-p", advised.minP) ?? number("min-p", 0...1, 0),
                repetitionPenalty: try advice("repetition-penalty", advised.repetitionPenalty)
                    ?? Float(self.number("repetition-penalty", above: 0, upTo: 100) ?? 1),
                frequencyPenalty: try number("frequency-penalty", -100...100, 0),
                presencePenalty: try number("presence-penalty", -100...100, 0),
                biases: try list("logit-bias").map(bias), seed: seed)
        } catch let error as GenerationError {
            if case .invalidSetting(let name) = error {
                throw UsageError("The \(name) is outside of its range: see --help.")
            }
            throw UsageError("\(error)")
        }
    }

    /// `42=-1.5`.
    private func bias(_ text: String) throws -> SamplingSettings.Bias {
        let parts = text.split(separator: "=", omittingEmptySubsequences: false)
        guard parts.count == 2, let id = Int(parts[0]), id >= 0,
            let value = Float(String(parts[1])), value.magnitude <= 1_000
        else {
            throw UsageError(
                "--logit-bias takes an id and a number from -1000 to 1000, such as 42=-1.5, not "
                    + "'\(text)'.")
        }
        return SamplingSettings.Bias(id: id, value: value)
    }
}

extension LogProbabilities {
    /// `{"id":1,"logprob":-0.5,"top":[...]}`
    var object: JSONLine {
        func entry(_ entry: Entry) -> JSONLine {
            var line = JSONLine()
            line.add("id", entry.id)
            line.add("logprob", raw: JSONText.number(entry.value))
            return line
        }
        var line = entry(chosen)
        line.add("top", best.map(entry))
        return line
    }
}

/// Reading the options that several commands take.
extension Settings {
    var wantsJSON: Bool { flag("json") }

    func dataDirectory() throws -> DataDirectory {
        let path = string("data") ?? DataDirectory.defaultPath(environment: environmentValue)
        return try DataDirectory(path)
    }

    /// The kernels to compute with: what was asked for, or the best of this machine.
    func kernelLevel() throws -> KernelLevel {
        guard let name = string("kernel") else { return .detected }
        guard let level = KernelLevel(named: name) else {
            throw UsageError(
                "--kernel takes scalar, avx2, avx512bw, avx512 or neon, not '\(name)'.")
        }
        guard level.isSupported else {
            throw UsageError("This processor has no \(name): leave --kernel out, or take scalar.")
        }
        return level
    }

    func activations() throws(UsageError) -> ActivationFormat {
        let name = string("activations") ?? ActivationFormat.f32.name
        guard let format = ActivationFormat(name: name.lowercased()) else {
            throw UsageError("--activations takes f32, bf16 or q8, not '\(name)'.")
        }
        return format
    }

    func threadCount() throws -> Int {
        try integer("threads", in: 1...256) ?? MachineCPUs.count
    }

    func swarmName() throws -> String {
        let name = string("swarm") ?? "public"
        guard !name.isEmpty, name.utf8.count <= 64 || Fleet(swarm: name) != nil else {
            throw UsageError("--swarm takes a name of 1 to 64 bytes.")
        }
        return name
    }

    func seconds(_ name: String) throws -> Interval {
        .milliseconds(Int((try number(name, in: 0...86_400) ?? 0) * 1_000))
    }

    /// First contacts, by name or address.
    func contactNames() throws(UsageError) -> [PeerName] {
        let texts = list("peer")
        guard texts.count <= Limits.firstContactCount else {
            throw UsageError("--peer takes at most \(Limits.firstContactCount) addresses.")
        }
        return try texts.map { text throws(UsageError) in
            do { return try PeerName(text) } catch {
                throw UsageError(
                    "--peer takes an address such as 192.0.2.7:7777, not '\(text)'.")
            }
        }
    }

    /// Addresses of first contacts. A name without one is named: in a note where others have some,
    /// else in the error.
    func contacts(exitCode: Int32 = 1) throws -> [PeerAddress] {
        var addresses: [PeerAddress] = []
        var failures: [ResolveError] = []
        for name in try contactNames() {
            do throws(ResolveError) { addresses += try name.addresses() } catch {
                failures.append(error)
            }
        }
        if let failure = failures.first, addresses.isEmpty {
            throw CommandError(failure.sentence, exitCode: exitCode)
        }
        for failure in failures { Console.note("(\(failure))") }
        return addresses
    }

    /// Where the owner says that peers reach this node.
    func advertisedAddresses() throws(UsageError) -> [PeerAddress] {
        let texts = list("advertise")
        guard texts.count <= Limits.recordAddressCount else {
            throw UsageError("--advertise takes at most \(Limits.recordAddressCount) addresses.")
        }
        return try texts.map { text throws(UsageError) in
            guard let address = PeerAddress(text), !address.isUnspecified else {
                throw UsageError(
                    "--advertise takes the address and port that others reach, such as "
                        + "203.0.113.7:7777, not '\(text)'.")
            }
            return address
        }
    }
}

extension ResolveError {
    /// What is wrong, and what to do.
    var sentence: String {
        switch self {
        case .malformed: "\(self)."
        case .unknown(let host):
            "There is no host of the name '\(host)': is it spelt right? An address such as "
                + "192.0.2.7 needs no name."
        case .temporary(let host) where !host.contains("."):
            "Nothing is called '\(host)' here: has it started (docker compose up), and is the "
                + "network on?"
        case .temporary(let host):
            "No name server says which address '\(host)' has: is this machine's network on?"
        }
    }
}
