internal import Identity
public import Primitives
internal import Wire

/// The parameters of a task that generates one response from a tokenized prompt. Its output is the
/// response's tokens. See "Backlogs" in Protocol.md.
public struct GenerationTask: Hashable, Sendable {
    public static let kind = TaskKind(7)

    /// The fewest common tokens for which two prompts should run on the same worker.
    private static let leastPrefixCount = 128

    public var prompt: [Int]
    /// The most tokens to generate.
    public var tokenLimit: Int
    /// The capacity of the KV cache, on which the rotary embedding of some models depends.
    public var positionLimit: Int
    public var precision = Precision.full
    public var stopIDs: [Int]
    /// The sampling settings, and any stop strings and grammar. Only the drivers read them.
    public var sampling: [UInt8]
    public var constraints: [UInt8] = []

    public init(prompt: [Int], tokenLimit: Int, stopIDs: [Int] = [], sampling: [UInt8] = []) {
        (self.prompt, self.tokenLimit) = (prompt, tokenLimit)
        (self.stopIDs, self.sampling) = (stopIDs, sampling)
        positionLimit = prompt.count + tokenLimit
    }

    public init(decoding parameters: [UInt8]) throws(WireError) {
        var reader = ByteReader(parameters)
        guard let precision = Precision(rawValue: try reader.readUInt8()) else { throw .invalid }
        self.precision = precision
        positionLimit = try reader.readCount(limit: Limits.positionCount)
        tokenLimit = try reader.readCount(limit: Limits.positionCount)
        sampling = try reader.readBlob(limit: Limits.samplingByteCount)
        constraints = try reader.readBlob(limit: Limits.constraintByteCount)
        stopIDs = try reader.readTokens(limit: Limits.stopTokenCount)
        prompt = try reader.readTokens(limit: Limits.positionCount)
        try reader.finish()
        // The last token needs no place in the KV cache.
        guard !prompt.isEmpty, tokenLimit > 0, prompt.count + tokenLimit - 1 <= positionLimit else {
            throw .invalid
        }
    }

    public var encoded: [UInt8] {
        var writer = ByteWriter(reserving: 32 + sampling.count + 3 * prompt.count)
        writer.write(precision.rawValue)
        writer.writeVarint(positionLimit)
        writer.writeVarint(tokenLimit)
        writer.writeBlob(sampling)
        writer.writeBlob(constraints)
        writer.write(tokens: stopIDs)
        writer.write(tokens: prompt)
        return writer.bytes
    }

    /// Whether a worker would accept the task.
    public var isWithinLimits: Bool {
        stopIDs.count <= Limits.stopTokenCount && sampling.count <= Limits.samplingByteCount
            && constraints.count <= Limits.constraintByteCount
            && 3 * prompt.count + constraints.count
                <= Limits.taskParameterByteCount - 2 * Limits.samplingByteCount
    }

    /// Whether a response can end with these tokens. Constraints may end it at any of them.
    public func mayEnd(with tokens: [Int]) -> Bool {
        guard let last = tokens.last, !tokens.dropLast().contains(where: stopIDs.contains) else {
            return false
        }
        guard tokens.count < tokenLimit else { return tokens.count == tokenLimit }
        return stopIDs.contains(last) || !constraints.isEmpty
    }

    /// The result that a worker signs for a response.
    public static func result(of tokens: [Int]) -> TaskResult {
        var writer = ByteWriter(reserving: 4 + 3 * tokens.count)
        writer.write(tokens: tokens)
        return TaskResult(work: 0, output: writer.bytes)
    }

    /// A number that prompts share if a quarter to a half of their tokens are a common prefix. Nil
    /// for a short prompt.
    var prefixKey: UInt64? {
        guard prompt.count >= 2 * Self.leastPrefixCount else { return nil }
        let count = 1 << (Int.bitWidth - 2 - prompt.count.leadingZeroBitCount)
        return prompt[..<count].reduce(0xCBF2_9CE4_8422_2325) {
            ($0 ^ UInt64($1)) &* 0x100_0000_01B3
        }
    }

    public static func description(of parameters: [UInt8], model: Digest) -> TaskDescription {
        TaskDescription(
            program: TaskProgram(kind: kind, digest: model), parameters: parameters, inputs: [])
    }
}

/// The sizes of a finished response, from which its pay follows.
public struct GenerationWork: Hashable, Sendable {
    public let model: Digest
    public let promptCount: Int
    public let tokenCount: Int
    /// The number of the prompt's tokens that came from the worker's prefix cache.
    public let cachedCount: Int
}
