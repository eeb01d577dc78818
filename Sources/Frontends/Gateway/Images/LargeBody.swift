import Chats
import Primitives

/// Keeps the room that request bodies have for images from being used for anything else, because
/// JSON structure and text cost far more memory and time per byte.
enum LargeBody {
    /// The length from which a run of base64 characters in a request body counts as image data.
    private static let runByteCount = 256

    private static let isData: [Bool] = {
        var table = [Bool](repeating: false, count: 256)
        let letters = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
        for byte in (letters + #"0123456789+/=-_%\"#).utf8 { table[Int(byte)] = true }
        return table
    }()

    private static let error = GatewayError(
        .tooLarge,
        "Apart from images, the decompressed request body exceeds the limit of "
            + "\(Limits.textBodyByteCount) bytes.")

    /// Parses an API request, unless its body is too large apart from its images.
    static func parse(
        _ call: GatewayCall, with parse: Gateway.Parser
    ) throws(GatewayError) -> ParsedCall {
        guard call.body.count > Limits.textBodyByteCount else { return try parse(call) }
        guard isMostlyData(call.body) else { throw error }
        let parsed = try parse(call)
        switch parsed.action {
        case .answer(let request, _), .tokenize(let request, _, _):
            guard case .chat(let chat) = request.prompts.first,
                chat.textByteCount <= Limits.textBodyByteCount
            else { throw error }
            return parsed
        default: throw error
        }
    }

    private static func isMostlyData(_ body: [UInt8]) -> Bool {
        let isData = isData
        var (otherCount, runCount) = (0, 0)
        for byte in body {
            if isData[Int(byte)] {
                runCount += 1
            } else {
                otherCount += 1 + (runCount < runByteCount ? runCount : 0)
                runCount = 0
            }
        }
        return otherCount <= Limits.textBodyByteCount
    }
}
