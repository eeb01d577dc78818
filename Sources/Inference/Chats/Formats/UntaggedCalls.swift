import JSON
import Primitives

/// Recognizes a response that is nothing but calls of offered tools as JSON, without the tags of
/// the model's own format: bare, in a code fence, or between any other tags.
///
/// It holds the start of a response back for as long as that may still be so.
struct UntaggedCalls: Sendable {
    typealias Call = (name: String, arguments: String)

    /// The most bytes of fences, tags and whitespace before, between or after calls.
    private static let wrapperByteCount = 128
    private static let argumentKeys = ["arguments", "parameters", "args", "input"]
    private static let keys = Set(["name", "type", "id", "function"] + argumentKeys)

    private let names: Set<String>
    /// The starts of responses that `ToolReader` takes for calls itself, and streams.
    private let ownOpenings: [String]
    /// All of the response so far.
    private var held: [UInt8] = []
    /// Where the current JSON object starts in it, or else the text after the last one.
    private var start = 0
    /// The scan of that object, if it is one.
    private var span: JSONSpan?
    private var calls: [Call] = []

    init(_ tools: [Tool], form: ToolCallFormat) {
        names = Set(tools.map(\.name))
        ownOpenings = form.openings + (form.needsNoOpening ? ["{", "["] : [])
    }

    var text: String { String(decoding: held, as: UTF8.self) }
    var isInString: Bool { span?.isInString == true }

    /// The calls that the response consists of if it ends here, or nil if it has more or less.
    var found: [Call]? {
        span == nil && !calls.isEmpty && isWrapper(isWhole: true) ? calls : nil
    }

    /// Takes more of the response. Returns false once it can't be only calls.
    mutating func read(_ more: String) -> Bool {
        let earlierCount = held.count
        held += more.utf8
        let lead = held.prefix(Self.wrapperByteCount).drop(while: \.isSpace)
        guard !ownOpenings.contains(where: { lead.starts(with: $0.utf8) }) else { return false }
        for index in earlierCount..<held.count {
            if span == nil, held[index] == UInt8(ascii: "{") {
                guard isWrapper(upTo: index, isWhole: true) else { return false }
                (start, span) = (index, JSONSpan())
            }
            span?.advance(held[index])
            guard span?.isWhole == true else { continue }
            guard calls.count < Limits.callsPerAnswer, let call = call(Array(held[start...index]))
            else { return false }
            calls.append(call)
            (start, span) = (index + 1, nil)
        }
        return span == nil ? isWrapper(isWhole: false) : mayBeCall
    }

    /// Whether the text since the last call has only fences, tags and the punctuation of a list.
    ///
    /// - Parameter isWhole: Whether it must not end within a tag.
    private func isWrapper(upTo end: Int? = nil, isWhole: Bool) -> Bool {
        var rest = held[start..<(end ?? held.count)]
        guard rest.count <= Self.wrapperByteCount else { return false }
        while let byte = rest.popFirst() {
            switch byte {
            case UInt8(ascii: "`"):
                // A fence may name its language.
                rest = rest.drop { $0.isLetterOrDigit || $0 == UInt8(ascii: "_") }
            case UInt8(ascii: "<"):
                rest = rest.drop { $0.isLetterOrDigit || "/|_-:".utf8.contains($0) }
                guard let last = rest.popFirst() else { return !isWhole }
                guard last == UInt8(ascii: ">") else { return false }
            default: guard byte.isSpace || "[],;".utf8.contains(byte) else { return false }
            }
        }
        return true
    }

    /// Whether the start of the current object suits a call. Other JSON should not be held back.
    private var mayBeCall: Bool {
        var scanner = ToolScanner(Array(held[start...].prefix(2 * Limits.toolNameByteCount)))
        do throws(ToolScanner.Stop) {
            scanner.index = 1
            scanner.skipSpace()
            let key = try ToolHead.key(&scanner)
            guard key == "name" else { return Self.keys.contains(key) }
            return try ToolHead.string(&scanner).map(names.contains) == true
        } catch {
            return error == .incomplete
        }
    }

    /// Nil unless an object has only the members of a call. A tool's definition has more.
    private func call(_ bytes: [UInt8]) -> Call? {
        guard let object = (try? JSONValue(parsing: bytes))?.object,
            object.keys.allSatisfy(Self.keys.contains)
        else { return nil }
        if object["name"] == nil, object["function"]?.object != nil {
            return (try? ToolHead.member("function", of: bytes)).flatMap { call(Array($0.utf8)) }
        }
        // The arguments keep their own text, because parsing rounds long numbers.
        guard let name = object["name"]?.string, names.contains(name),
            let key = Self.argumentKeys.first(where: { object[$0] != nil }),
            let arguments = object[key]?.string ?? (try? ToolHead.member(key, of: bytes)),
            JSONText.isObject(arguments)
        else { return nil }
        return (name, arguments)
    }
}
