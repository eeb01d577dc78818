public import Identity
public import Primitives
internal import Wire

/// A commitment to a stage's work: one hash chain over its inputs and one over its outputs.
public struct Transcript: Hashable, Sendable {
    public private(set) var stepCount = 0
    /// How many of the first steps in a stage's record of its work arrived as prefix cache hashes
    /// instead of activations.
    public fileprivate(set) var hashedStepCount = 0
    public private(set) var inputChain = Digest(.zero)
    public private(set) var outputChain = Digest(.zero)

    public init() {}

    /// Adds one step's input and output activations to the hash chains that commit a stage to its
    /// work.
    ///
    /// - Parameter step: The step as the stage ran it, with `isLast` filled in.
    public mutating func add(_ step: Step, output: [UInt8]) {
        var writer = ByteWriter(reserving: step.rows.count + 48)
        writer.write(inputChain)
        for number in [step.position, step.rowCount, step.outputCount] {
            writer.writeVarint(number)
        }
        writer.write(step.rows)
        for hash in step.hashes { writer.write(hash) }
        if step.isHashed { hashedStepCount += 1 }
        stepCount += 1
        inputChain = Digest.of(writer.bytes, for: .token)
        outputChain = Digest.of(outputChain.bytes + output, for: .token)
    }

    /// Adds the tokens that a stage has generated to its output chain.
    mutating func add(tokens: [Int]) {
        for token in tokens { outputChain = Digest.of(outputChain, token, for: .token) }
    }

    /// Whether two hashed records of a stage's work have the same inputs but different outputs,
    /// which means that one of them is wrong.
    public func contradicts(_ other: Transcript) -> Bool {
        inputChain == other.inputChain && outputChain != other.outputChain
    }

    fileprivate init(from reader: inout ByteReader) throws(WireError) {
        stepCount = try reader.readCount(limit: Limits.stepIndex)
        inputChain = try reader.read32(Digest.self)
        outputChain = try reader.read32(Digest.self)
    }
}

/// A stage's signed statement that its layers produced certain outputs from certain inputs (see
/// Protocol.md).
public struct Attestation: Hashable, Sendable {
    public let request: RequestID
    public let model: Digest
    public let layers: LayerRange
    /// The maximum context length of the request whose work a stage attests. It affects the output,
    /// because some models use different RoPE parameters for long contexts.
    public let positionLimit: Int
    public let precision: Precision
    public let transcript: Transcript
    /// A stage's signed statement of its inputs and outputs in wire format, signature included.
    public let encoded: [UInt8]

    public init(
        request: RequestID, model: Digest, layers: LayerRange, positionLimit: Int,
        precision: Precision = .full, transcript: Transcript, keys: NodeKeys
    ) {
        self.precision = precision
        (self.request, self.model, self.layers) = (request, model, layers)
        (self.positionLimit, self.transcript) = (positionLimit, transcript)
        var writer = ByteWriter(reserving: 256)
        writer.write(MessageKind.testimony.rawValue)
        request.write(into: &writer)
        writer.write(model)
        for number in [layers.lower, layers.upper, positionLimit, transcript.stepCount] {
            writer.writeVarint(number)
        }
        writer.write(transcript.inputChain)
        writer.write(transcript.outputChain)
        if precision != .full || transcript.hashedStepCount > 0 {
            writer.write(precision.rawValue)
            writer.writeVarint(transcript.hashedStepCount)
        }
        writer.write(keys.sign(writer.bytes).bytes)
        encoded = writer.bytes
    }

    public init(decoding bytes: [UInt8]) throws(WireError) {
        var reader = ByteReader(bytes)
        guard try reader.readUInt8() == MessageKind.testimony.rawValue else { throw .invalid }
        request = try RequestID(from: &reader)
        model = try reader.read32(Digest.self)
        let lower = try reader.readCount(limit: Limits.layerCount)
        let upper = try reader.readCount(limit: Limits.layerCount)
        guard lower < upper else { throw .invalid }
        layers = LayerRange(lower, upper)
        positionLimit = try reader.readCount(limit: Limits.positionCount)
        var (transcript, format) = (try Transcript(from: &reader), Precision?.some(.full))
        if reader.remaining > 64 {
            format = Precision(rawValue: try reader.readUInt8())
            transcript.hashedStepCount = try reader.readCount(limit: transcript.stepCount)
        }
        guard let format else { throw .invalid }
        (self.transcript, precision) = (transcript, format)
        guard reader.remaining == 64 else { throw .truncated }
        encoded = bytes
    }

    /// The input and output hash chains that an honest stage would have signed for the given steps
    /// and their correct outputs.
    public func honestTranscript(of steps: [Step], outputs: [[UInt8]]) -> Transcript {
        var hashes = PrefixHashes(
            entry: request.entry, model: model, layer: layers.lower, precision: precision)
        var honest = Transcript()
        for (step, output) in zip(steps, outputs) {
            // Hashes replace activations only in a contiguous run from position 0.
            guard honest.stepCount < transcript.hashedStepCount,
                hashes.digests.count == step.position
            else {
                honest.add(step, output: output)
                continue
            }
            hashes.add(step)
            honest.add(step.hashed(Array(hashes.digests[step.position...])), output: output)
        }
        return honest
    }

    public func isGiven(by record: NodeRecord, suite: CryptoSuite) -> Bool {
        isSigned(encoded, by: record.signingKey, suite: suite)
    }
}

/// A stage's signed statement of its outputs, together with the input activations. Anyone who has
/// the layers can recompute them and check the statement.
public struct Evidence: Hashable, Sendable {
    private static let mark = Array("bored evidence 1\n".utf8)

    public let record: NodeRecord
    public let testimony: Attestation
    /// The input steps with which to recompute a stage's signed outputs, as a last stage would run
    /// them: `resultCount` says which outputs were signed.
    public let steps: [Step]

    public init(record: NodeRecord, testimony: Attestation, steps: [Step]) {
        self.record = record
        self.testimony = testimony
        self.steps = steps
    }

    public var encoded: [UInt8] {
        var writer = ByteWriter()
        writer.write(Self.mark)
        writer.write(record)
        writer.writeBlob(testimony.encoded)
        for step in steps { writer.writeBlob(step.encode(isDone: false)) }
        return writer.bytes
    }

    public init(decoding bytes: [UInt8]) throws(WireError) {
        var reader = ByteReader(bytes)
        guard try reader.readBytes(Self.mark.count) == Self.mark else { throw .invalid }
        record = try reader.readRecord()
        testimony = try Attestation(decoding: try reader.readBlob(limit: Limits.datagramByteCount))
        var steps: [Step] = []
        for _ in 0..<testimony.transcript.stepCount {
            // A step with an image may have been sent as two messages.
            var part = ByteReader(try reader.readBlob(limit: 2 * Limits.messageByteCount))
            guard try part.readUInt8() == MessageKind.step.rawValue else { throw .invalid }
            var step = try Step(from: &part, .step)
            step.isLast = true
            steps.append(step)
        }
        try reader.finish()
        self.steps = steps
    }
}
