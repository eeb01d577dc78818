import Chats
import JSON
import Primitives
import Transformers

/// The sampling settings of a request, under their names in vLLM and llama.cpp.
extension RequestFields {
    func samplingOverrides() throws(GatewayError) -> SamplingOverrides {
        let limit = SamplingSettings.penaltyMaximum
        var overrides = SamplingOverrides()
        overrides.temperature = try number(
            "temperature", in: 0...SamplingSettings.temperatureMaximum)
        // 0 keeps only the top token, and so does any sufficiently small positive value.
        overrides.topP = try number("top_p", in: 0...1).map { max($0, .leastNormalMagnitude) }
        // Some servers take -1 for "all".
        overrides.topK = try integer("top_k", in: -1 ... .max).map { max(0, $0) }
        overrides.minP = try number("min_p", in: 0...1)
        overrides.repetitionPenalty = try first(of: ["repetition_penalty", "repeat_penalty"]) {
            name throws(GatewayError) in try number(name, in: 0.01...limit)
        }
        overrides.frequencyPenalty = try number("frequency_penalty", in: -limit...limit)
        overrides.presencePenalty = try number("presence_penalty", in: -limit...limit)
        let window = try window("repeat_last_n") ?? Limits.positionCount
        if window == 0 { overrides.switchOff(.penalties) }
        if (1..<Limits.positionCount).contains(window) { overrides.extras.penaltyWindow = window }
        let least = try first(of: ["min_tokens", "min_new_tokens"]) { name throws(GatewayError) in
            isOn(name) ? try integer(name, in: 0...Limits.positionCount) : nil
        }
        overrides.extras.minimumTokenCount = least ?? 0
        (overrides.extras.dry, overrides.extras.xtc) = (try dry(), try xtc())
        try selectSamplers(in: &overrides)
        return overrides
    }

    /// Parses a number of latest tokens, of which -1 means all.
    private func window(_ name: String) throws(GatewayError) -> Int? {
        try integer(name, in: -1 ... .max).map {
            $0 < 0 ? Limits.positionCount : min($0, Limits.positionCount)
        }
    }

    /// Whether a sampler is on. If not, its other settings count as read, whatever they are,
    /// because clients send all of theirs with every request.
    private func isOn(_ name: String, with others: [String]) -> Bool {
        for other in others { _ = self[other] }
        return isOn(name)
    }

    private func dry() throws(GatewayError) -> DRYPenalty? {
        let (breakers, limit) = ("dry_sequence_breakers", SamplingSettings.penaltyMaximum)
        let others = ["dry_base", "dry_allowed_length", "dry_penalty_last_n", breakers]
        guard isOn("dry_multiplier", with: others),
            let multiplier = try number("dry_multiplier", in: 0...limit), multiplier > 0
        else { return nil }
        var dry = DRYPenalty(multiplier: multiplier)
        // As in llama.cpp, a base below 1 stands for the default.
        if let base = try number("dry_base", in: 0...limit), base >= 1 { dry.base = base }
        dry.allowedLength =
            try integer("dry_allowed_length", in: 0...Limits.positionCount) ?? dry.allowedLength
        dry.window = try window("dry_penalty_last_n") ?? dry.window
        if let value = self[breakers] {
            // Some clients write the list into a string.
            let list = value.string.flatMap { try? JSONValue(parsing: Array($0.utf8)) } ?? value
            var holder = JSONObject()
            holder.add(list, for: breakers)
            dry.breakers = try RequestFields(.object(holder), named: "")
                .stopStrings(breakers, limit: Limits.sequenceBreakerCount)
        }
        return dry.window > 0 ? dry : nil
    }

    private func xtc() throws(GatewayError) -> SamplingExtras.XTC? {
        guard isOn("xtc_probability", with: ["xtc_threshold"]),
            let probability = try number("xtc_probability", in: 0...1), probability > 0
        else { return nil }
        let threshold = try number("xtc_threshold", in: 0...1) ?? 0.1
        // No two tokens can both be likelier than a half.
        return threshold > 0.5 ? nil : .init(probability: probability, threshold: threshold)
    }

    /// Applies llama.cpp's `samplers`, which switches off those that it does not list.
    private func selectSamplers(in overrides: inout SamplingOverrides) throws(GatewayError) {
        guard isOn("samplers"), let value = self["samplers"] else { return }
        let names = value.string?.map(String.init) ?? value.array?.map { $0.string ?? "" } ?? []
        let listed = names.compactMap(NamedSampler.init)
        // The others may make no sense without an unknown one, such as llama.vim's `infill`.
        guard !names.isEmpty, listed.count == names.count else { return ignore("samplers") }
        for sampler in NamedSampler.allCases where !listed.contains(sampler) {
            overrides.switchOff(sampler)
        }
        let active = listed.filter { $0 != .temperature && overrides.uses($0) }
        guard active == NamedSampler.allCases.filter(active.contains) else {
            throw .unsupported(
                fullName("samplers"),
                "list them in the order penalties, dry, top_k, top_p, min_p, xtc")
        }
    }

    /// Parses `logit_bias`: an object whose keys are token IDs, or llama.cpp's list of pairs. A
    /// bias of `false` rules the token out.
    func logitBiases() throws(GatewayError) -> [SamplingSettings.Bias] {
        var pairs: [(token: JSONValue?, bias: JSONValue?)] = []
        if let list = self["logit_bias"]?.array {
            pairs = list.map { $0.array?.count == 2 ? ($0.array?[0], $0.array?[1]) : (nil, $0) }
        } else if let object = try object("logit_bias")?.object {
            pairs = zip(object.keys, object.values).map { (.string($0), $1) }
        }
        var biases: [SamplingSettings.Bias] = []
        for (token, bias) in pairs where bias != .null {
            guard let id = token?.integer ?? token?.string.flatMap({ Int($0) }), id >= 0 else {
                let name = token?.string ?? (token ?? bias ?? .null).text
                throw wrong(
                    "logit_bias",
                    "'logit_bias' has the key '\(name.prefix(80))', which is not a token ID.")
            }
            guard let value = bias == .bool(false) ? -.infinity : bias?.number,
                value == -.infinity || (-100...100).contains(value)
            else {
                throw wrong(
                    "logit_bias.\(id)",
                    "'\(fullName("logit_bias.\(id)"))' must be a number from -100 to 100, or false."
                )
            }
            biases.append(.init(id: id, value: max(Float(value), -SamplingSettings.biasMaximum)))
        }
        return biases
    }
}

/// The samplers that llama.cpp's `samplers` can list, in the order in which it applies them.
private enum NamedSampler: CaseIterable {
    case penalties, dry, topK, topP, minP, xtc, temperature
    /// One whose own fields are refused unless they switch it off.
    case unsupported

    /// Takes a name in any of its spellings, or its letter.
    init?(_ name: String) {
        switch name.lowercased().filter(\.isLetter) {
        case "penalties", "e": self = .penalties
        case "dry", "d": self = .dry
        case "topk", "k": self = .topK
        case "topp", "nucleus", "p": self = .topP
        case "minp", "m": self = .minP
        case "xtc", "x": self = .xtc
        case "temperature", "temp", "t": self = .temperature
        case "typp", "typicalp", "typical", "typ", "y", "topnsigma", "s", "adaptivep", "a", "tfsz",
            "tfs", "f":
            self = .unsupported
        default: return nil
        }
    }
}

extension SamplingOverrides {
    fileprivate mutating func switchOff(_ sampler: NamedSampler) {
        switch sampler {
        case .penalties: (repetitionPenalty, frequencyPenalty, presencePenalty) = (1, 0, 0)
        case .dry: extras.dry = nil
        case .topK: topK = 0
        case .topP: topP = 1
        case .minP: minP = 0
        case .xtc: extras.xtc = nil
        case .temperature: temperature = 1
        case .unsupported: break
        }
    }

    /// Whether the request itself switches a sampler on.
    fileprivate func uses(_ sampler: NamedSampler) -> Bool {
        var (without, neutral) = (self, SamplingOverrides())
        without.switchOff(sampler)
        neutral.switchOff(sampler)
        return (try? settings(advised: neutral, biases: [], seed: 0))
            != (try? without.settings(advised: neutral, biases: [], seed: 0))
    }
}
