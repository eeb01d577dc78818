import Primitives

/// The sampling settings as an order carries them. See "Whole requests" in Protocol.md.
extension SamplingSettings {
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
        try reader.finish()
        try self.init(
            temperature: temperature, topK: topK, topP: topP, minP: minP,
            repetitionPenalty: repetition, frequencyPenalty: frequency, presencePenalty: presence,
            biases: biases, seed: seed)
    }
}
