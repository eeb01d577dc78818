import Primitives

/// The sampling settings as an order carries them. See "Whole requests" in Protocol.md.
extension SamplingSettings {
    /// Whether `encoded` has all settings. A DRY penalty needs the text of tokens, so only the
    /// entry applies it.
    package var fitsOrder: Bool { extras.dry == nil }

    package var encoded: [UInt8] {
        var writer = ByteWriter(reserving: 48 + 7 * biases.count)
        writer.write(seed)
        writer.writeVarint(min(topK, Limits.vocabularyCount))
        for value in [
            temperature, topP, minP, repetitionPenalty, frequencyPenalty, presencePenalty,
        ] {
            writer.write(value.bitPattern)
        }
        let effective = biases.filter { $0.id < Limits.vocabularyCount }
        writer.writeVarint(effective.count)
        for bias in effective {
            writer.writeVarint(bias.id)
            writer.write(bias.value.bitPattern)
        }
        guard extras.isUsed else { return writer.bytes }
        writer.writeVarint(extras.penaltyWindow ?? 0)
        writer.writeVarint(extras.minimumTokenCount)
        for value in [extras.xtc?.probability, extras.xtc?.threshold] {
            writer.write((value ?? 0).bitPattern)
        }
        return writer.bytes
    }

    /// Throws if the bytes are malformed, or a value is out of range.
    package init(decoding bytes: [UInt8]) throws {
        var reader = ByteReader(bytes)
        func number() throws(WireError) -> Float { Float(bitPattern: try reader.readUInt32()) }
        let seed = try reader.readUInt64()
        let topK = try reader.readCount(limit: Limits.vocabularyCount)
        let (temperature, topP, minP) = (try number(), try number(), try number())
        let (repetition, frequency, presence) = (try number(), try number(), try number())
        var biases: [Bias] = []
        for _ in 0..<(try reader.readCount(limit: Limits.logitBiasCount)) {
            let id = try reader.readCount(limit: Limits.vocabularyCount - 1)
            biases.append(Bias(id: id, value: try number()))
        }
        var extras = SamplingExtras()
        if !reader.isAtEnd {
            let window = try reader.readCount(limit: Limits.positionCount)
            extras.penaltyWindow = window > 0 ? window : nil
            extras.minimumTokenCount = try reader.readCount(limit: Limits.positionCount)
            let xtc = SamplingExtras.XTC(probability: try number(), threshold: try number())
            extras.xtc = xtc.probability == 0 ? nil : xtc
        }
        try reader.finish()
        try extras.validate()
        try self.init(
            temperature: temperature, topK: topK, topP: topP, minP: minP,
            repetitionPenalty: repetition, frequencyPenalty: frequency, presencePenalty: presence,
            biases: biases, seed: seed)
        self.extras = extras
    }
}
