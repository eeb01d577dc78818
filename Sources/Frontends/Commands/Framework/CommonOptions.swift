import Chats
import Discovery
import Identity
import JSON
import Membership
import MeshNode
import Networking
import Platform
import Primitives
import Store
import Tensors
import Transformers

/// Definitions of the command-line options that several commands share, such as `--json` and
/// `--data`.
extension OptionSpecification {
    static let json = OptionSpecification(.json, .flag, "print one JSON object per line")
    static let config = OptionSpecification(
        .config, .value("FILE"), "read options from a JSON object of names and values")
    static let data = OptionSpecification(
        .data, .value("DIR"), "data directory for keys, peers and models (default: ~/.bored)")
    static let swarm = OptionSpecification(
        .swarm, .value("NAME"),
        "swarm to join; nodes only talk to others in the same swarm", standard: "public")
    static let peers = OptionSpecification(
        .peer, .list("ADDR:PORT"),
        "bootstrap peer to join through; a host name may have several addresses")
    static let threads = OptionSpecification(
        .threads, .value("N"),
        "compute threads (default: all CPUs available to this machine or container)")
    static let kernel = OptionSpecification(
        .kernel, .value("LEVEL"),
        "SIMD target: scalar, sse4, avx2, avx512bw, avx512, neon, dotprod or i8mm (default: the "
            + "best that the CPU supports)")
    static let tensorParallel = OptionSpecification(
        .tensorParallel, .value("MODE"),
        "share matmuls with the fleet's computers on the local network: auto (where that is "
            + "faster), on or off", standard: "auto")

    static let activations = OptionSpecification(
        .activations, .value("FORMAT"),
        "precision of the activations: f32, bf16 or q8. Smaller formats are faster on slow links, "
            + "and change the output slightly", standard: "f32")
    static let kvCache = OptionSpecification(
        .kvCache, .value("FORMAT"),
        "precision of the KV cache: f16 or q8. q8 takes half the memory and is faster in long "
            + "contexts, and changes the output slightly", standard: "f16")
    static let wait = OptionSpecification(
        .wait, .value("SECONDS"),
        "how long to wait for busy nodes and missing layers; if not set, a node that goes silent "
            + "mid-response gets 40 seconds", standard: "15")

    /// Concatenates lists of command-line options. A long `+` chain of literals would take seconds
    /// to type-check.
    static func joined(_ parts: [OptionSpecification]...) -> [OptionSpecification] {
        parts.flatMap { $0 }
    }
}

/// The sampling options of every command that generates text.
enum SamplingOptions {
    /// The sampling options with the defaults that the HTTP APIs have too, after the model's own.
    static let standard = all(
        temperature: "\(SamplingDefaults.standardTemperature)",
        topP: "\(SamplingDefaults.standardTopP)"
    ).map { option in
        let recommended: [OptionName] = [.temperature, .topP, .topK, .minP, .repetitionPenalty]
        guard recommended.contains(option.name), let standard = option.standard else {
            return option
        }
        return OptionSpecification(
            option.name, option.kind, "\(option.help) (default: the model's, or else \(standard))")
    }

    /// The command-line options for sampling, such as `--top-k`, with the given defaults for
    /// temperature and top-p.
    static func all(temperature: String, topP: String) -> [OptionSpecification] {
        [
            .init(
                .temperature, .value("T"),
                "sampling temperature; 0 always picks the most likely token",
                standard: temperature),
            .init(
                .topP, .value("P"),
                "sample from the most likely tokens whose probabilities add up to P",
                standard: topP),
            .init(
                .topK, .value("K"), "sample from the K most likely tokens; 0 for no limit",
                standard: "0"),
            .init(
                .minP, .value("P"),
                "sample from tokens at least P times as likely as the top token",
                standard: "0"),
            .init(
                .repetitionPenalty, .value("R"),
                "values above 1 penalize tokens already in the prompt or response",
                standard: "1"
            ),
            .init(
                .frequencyPenalty, .value("F"),
                "subtract F from a token's logit each time it is generated",
                standard: "0"),
            .init(
                .presencePenalty, .value("F"),
                "subtract F from a token's logit once it has been generated",
                standard: "0"),
            .init(
                .logitBias, .list("ID=B"), "add B to the logit of token ID",
                variable: "logit-biases"),
        ]
    }
}

extension OptionSpecification {
    static let likelihood = OptionSpecification(
        .logprobs, .value("K"),
        "with --json, include the logprobs of each token and its top K candidates")
}

extension Settings {
    /// How many top candidates' log probabilities to report for each token, from `--logprobs`; nil
    /// if it is not set.
    func likelihoodCount() throws -> Int? {
        try integer(.logprobs, in: 0...Limits.likelihoodCount)
    }

    /// The sampling options that the user set. The others follow the model's recommended defaults.
    func samplingOverrides() throws -> SamplingOverrides {
        let values = try sampling(seed: 0)
        var overrides = SamplingOverrides()
        if isSet(.temperature) { overrides.temperature = values.temperature }
        if isSet(.topK) { overrides.topK = values.topK }
        if isSet(.topP) { overrides.topP = values.topP }
        if isSet(.minP) { overrides.minP = values.minP }
        if isSet(.repetitionPenalty) { overrides.repetitionPenalty = values.repetitionPenalty }
        if isSet(.frequencyPenalty) { overrides.frequencyPenalty = values.frequencyPenalty }
        if isSet(.presencePenalty) { overrides.presencePenalty = values.presencePenalty }
        return overrides
    }

    /// Builds the sampler's settings from the command's options.
    func sampling(seed: UInt64) throws -> SamplingSettings {
        func number(_ name: OptionName, _ range: ClosedRange<Double>, _ standard: Float) throws
            -> Float
        {
            Float(try self.number(name, in: range) ?? Double(standard))
        }
        do {
            return try SamplingSettings(
                temperature: try number(
                    .temperature, 0...100, SamplingDefaults.standardTemperature),
                topK: try integer(.topK, in: 0...1_000_000) ?? 0,
                topP: try self.number(.topP, above: 0, upTo: 1).map(Float.init)
                    ?? SamplingDefaults.standardTopP,
                minP: try number(.minP, 0...1, 0),
                repetitionPenalty: try Float(
                    self.number(.repetitionPenalty, above: 0, upTo: 100) ?? 1),
                frequencyPenalty: try number(.frequencyPenalty, -100...100, 0),
                presencePenalty: try number(.presencePenalty, -100...100, 0),
                biases: try list(.logitBias).map(bias), seed: seed)
        } catch let error as GenerationError {
            if case .invalidSetting(let name) = error {
                throw UsageError("The \(name) is out of range. See --help.")
            }
            throw UsageError("\(error)")
        }
    }

    /// Parses a logit bias such as `42=-1.5`.
    private func bias(_ text: String) throws -> SamplingSettings.Bias {
        let parts = text.split(separator: "=", omittingEmptySubsequences: false)
        guard parts.count == 2, let id = Int(parts[0]), id >= 0,
            let value = Float(String(parts[1])), value.magnitude <= 1_000
        else {
            throw UsageError(
                "--logit-bias takes a token ID and a number from -1000 to 1000, such as 42=-1.5, "
                    + "not '\(text)'.")
        }
        return SamplingSettings.Bias(id: id, value: value)
    }
}

extension LogProbabilities {
    /// A token's log probability and its top candidates as JSON:
    /// `{"id":1,"logprob":-0.5,"top":[...]}`.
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

/// Reads and validates the command-line options that several commands share, such as `--data` and
/// `--threads`.
extension Settings {
    var wantsJSON: Bool { flag(.json) }

    func dataDirectory() throws -> DataDirectory {
        try DataDirectory(named: mesh.data, environment: environmentValue)
    }

    /// The SIMD target named by `--kernel`, or else the best one that this CPU supports.
    func kernelLevel() throws -> KernelLevel {
        guard let name = string(.kernel) else { return .detected }
        guard let level = KernelLevel(named: name) else {
            throw UsageError(
                "--kernel takes scalar, sse4, avx2, avx512bw, avx512, neon, dotprod or i8mm, "
                    + "not '\(name)'.")
        }
        guard level.isSupported else {
            let lacking = DebugBuild.isRunning ? "This CPU or debug build" : "This CPU"
            throw UsageError("\(lacking) does not support \(name). Omit --kernel, or use scalar.")
        }
        return level
    }

    func precision() throws(UsageError) -> Precision {
        let name = string(.activations) ?? ActivationFormat.f32.name
        guard let format = ActivationFormat(name: name.lowercased()) else {
            throw UsageError("--activations takes f32, bf16 or q8, not '\(name)'.")
        }
        let cacheName = string(.kvCache) ?? CacheFormat.f16.name
        guard let cache = CacheFormat(name: cacheName.lowercased()) else {
            throw UsageError("--kv-cache takes f16 or q8, not '\(cacheName)'.")
        }
        return Precision(activations: format, cache: cache)
    }

    func threadCount() throws -> Int {
        try integer(.threads, in: 1...256) ?? MachineCPUs.count
    }

    func seconds(_ name: OptionName) throws -> Interval {
        .milliseconds(Int((try number(name, in: 0...86_400) ?? 0) * 1_000))
    }

    /// The bootstrap peers from `--peer`, as host names or addresses.
    func contactNames(of option: OptionName = .peer) throws(UsageError) -> [PeerName] {
        let texts = option == .peer ? mesh.peers : list(option)
        guard texts.count <= Limits.firstContactCount else {
            throw UsageError("--\(option) takes at most \(Limits.firstContactCount) addresses.")
        }
        return try texts.map { text throws(UsageError) in
            do { return try PeerName(text) } catch {
                throw UsageError(
                    "--\(option) takes an address such as 192.0.2.7:7777, not '\(text)'.")
            }
        }
    }

    /// Resolves the bootstrap peers. A name that fails to resolve produces a warning, or an error
    /// if no name resolves.
    func contacts(exitCode: Int32 = 1) throws -> [PeerAddress] {
        var addresses: [PeerAddress] = []
        var failures: [ResolveError] = []
        for name in try contactNames() {
            do throws(ResolveError) { addresses += try name.addresses() } catch {
                failures.append(error)
            }
        }
        if let failure = failures.first, addresses.isEmpty {
            let fromCode =
                "Cannot find the node in the swarm's code: \(failure). Check this "
                + "computer's network, or ask the curator."
            throw CommandError(
                mesh.givenCode?.hosts.isEmpty == false ? fromCode : failure.sentence,
                exitCode: exitCode)
        }
        for failure in failures { Console.note("(\(failure))") }
        return addresses
    }

    /// The addresses from `--advertise`, at which peers can reach this node.
    func advertisedAddresses() throws(UsageError) -> [PeerAddress] {
        let texts = list(.advertise)
        guard texts.count <= Limits.recordAddressCount else {
            throw UsageError("--advertise takes at most \(Limits.recordAddressCount) addresses.")
        }
        return try texts.map { text throws(UsageError) in
            guard let address = PeerAddress(text), !address.isUnspecified else {
                throw UsageError(
                    "--advertise takes the address and port that peers connect to, such as "
                        + "203.0.113.7:7777, not '\(text)'.")
            }
            return address
        }
    }
}

extension ResolveError {
    /// The user's error message for a peer's host name that could not be resolved, with the cause
    /// and a remedy.
    var sentence: String {
        switch self {
        case .malformed: "\(self)."
        case .unknown(let host):
            "Unknown host '\(host)'. Check the spelling, or use an IP address such as 192.0.2.7."
        case .temporary(let host) where !host.contains("."):
            "Cannot resolve '\(host)'. Check that it is running (docker compose up) and that the "
                + "network is up."
        case .temporary(let host):
            "No DNS server answered for '\(host)'. Check this machine's network connection."
        }
    }
}
