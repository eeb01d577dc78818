import Grammars
import JSON

/// Splits a model's streaming output into text and tool calls.
///
/// The calls do not depend on how the input is chunked. Text that only resembles a call, or that
/// calls an unknown tool, stays text. Whitespace around calls is dropped.
struct ToolReader: Sendable {
    typealias Piece = AnswerReader.Piece

    /// The state of the streaming tool call parser: which part of a model's output it is in.
    private enum State: Sendable {
        /// The request allows no tool calls, so the parser passes all model output through as text.
        case plain
        /// The parser is at a point where a tool call may start without an opening delimiter.
        case beginning
        case text
        /// A tool call's opening delimiter is next in the model's output, possibly after
        /// whitespace.
        case opened
        /// The parser is inside a tool call's JSON arguments. `isInObject` is true if they are
        /// nested in an object that also holds the function name.
        case arguments(JSONSpan, isInObject: Bool)
        /// A tool call's arguments are complete, and the parser is skipping the rest of the JSON
        /// object that encloses them.
        case ending(JSONSpan)
        /// The parser is in a tool call whose arguments are written as tags, and has read `count`
        /// of them.
        case parameters(count: Int)
        case parameter(ToolParameter, count: Int)
        case notation(ArgumentNotation)
        case between
        /// The request allows only one tool call and it has ended, so further model output is
        /// dropped.
        case over
    }

    private let form: ToolCallFormat
    private let tags: TagNotation
    private let tools: [String: Tool]
    private let allowsSeveralCalls: Bool
    private var state: State
    /// Model output that is held back until it can be classified as text or part of a tool call.
    private var buffer: [UInt8] = []
    private var callCount = 0
    private var name = ""
    /// Has the response's text for as long as it may be calls without their tags.
    private var untagged: UntaggedCalls?

    /// Creates a parser that extracts the tool calls from one chat response.
    ///
    /// - Parameters:
    ///   - chat: provides the tools that may be called.
    ///   - form: the model's tool call syntax.
    ///   - isFree: whether the model chooses the response's form, and so may get it wrong.
    init(_ chat: Chat, form: ToolCallFormat, isFree: Bool) {
        self.form = form
        tags = form.marks.tags ?? ToolCallDelimiters.functions.tags ?? TagNotation()
        tools = Dictionary(chat.tools.map { ($0.name, $0) }) { first, _ in first }
        allowsSeveralCalls = chat.allowsSeveralCalls
        let isPlain = chat.tools.isEmpty || chat.toolChoice == .never
        state = isPlain ? .plain : form.needsNoOpening ? .beginning : .text
        if isFree, !isPlain { untagged = UntaggedCalls(chat.tools, form: form) }
    }

    mutating func read(_ text: String) -> [Piece] {
        if let mayBeCalls = untagged?.read(text) { return mayBeCalls ? [] : releaseUntagged() }
        if case .plain = state { return text.isEmpty ? [] : [.text(text)] }
        buffer += text.utf8
        var pieces: [Piece] = []
        while !buffer.isEmpty {
            do { try step(&pieces) } catch { break }
        }
        return pieces
    }

    /// Reads the text that was held back in case it was only calls without their tags.
    private mutating func releaseUntagged() -> [Piece] {
        untagged.take().map { read($0.text) } ?? []
    }

    /// Decides about a response that has ended while it might be only calls without their tags.
    mutating func finishUntagged() -> [Piece] {
        guard let calls = untagged?.found else { return releaseUntagged() }
        (untagged, state) = (nil, .over)
        return calls.prefix(allowsSeveralCalls ? .max : 1).enumerated().flatMap { index, call in
            [Piece.call(index: index, name: call.name), .arguments(index: index, call.arguments)]
        }
    }

    /// Whether the model's output so far ends inside an argument of a tool call, where the
    /// delimiters of reasoning are ordinary text.
    var isInArgument: Bool {
        if let untagged { return untagged.isInString }
        return switch state {
        case .parameters, .parameter, .notation: true
        case .arguments(let span, _): span.isInString
        case .beginning, .opened: JSONSpan.endsInString(buffer)
        case .plain, .text, .ending, .between, .over: false
        }
    }

    var acceptsCalls: Bool { if case .plain = state { false } else { true } }

    /// Drops the start of a tool call that the end of a response has cut off. Returns whether the
    /// response ended inside a call.
    ///
    /// - Parameter stopString: what the model wrote next, or empty if that is unknown.
    mutating func cut(before stopString: String) -> Bool {
        switch state {
        case .plain, .ending, .between, .over: return false
        case .arguments, .parameters, .parameter, .notation: return true
        case .beginning, .text, .opened:
            var ahead = self
            if case .text = ahead.read(stopString).first { return false }
            // A response may well begin with a word that also begins a tool's name.
            let held = buffer.drop(while: \.isSpace)
            let isWord = ahead.callCount == 0 && held.allSatisfy(\.isLetterOrDigit)
            guard !held.isEmpty, !isWord else { return false }
            buffer = []
            return true
        }
    }

    /// Returns the text that the tool call parser was still holding back when the response ended.
    mutating func finish() -> [Piece] {
        defer { buffer = [] }
        switch state {
        case .beginning, .text, .opened:
            guard !buffer.isEmpty, callCount == 0 || !buffer.allSatisfy(\.isSpace) else {
                return []
            }
            return [.text(String(decoding: buffer, as: UTF8.self))]
        default: return []
        }
    }

    /// Parses the start of the buffered model output into text or tool call fragments. Throws
    /// `incomplete` if more input is needed.
    private mutating func step(_ pieces: inout [Piece]) throws(ToolScanner.Stop) {
        switch state {
        case .plain: return
        case .beginning: try readHead(isOpened: false, &pieces)
        case .opened: try readHead(isOpened: true, &pieces)
        case .text: try readText(&pieces)
        case .arguments(let span, let isInObject):
            readArguments(span, isInObject: isInObject, &pieces)
        case .ending(let span): readEnding(span)
        case .parameters(let count): try readParameters(count, &pieces)
        case .parameter(let parameter, let count): try read(parameter, count, &pieces)
        case .notation(let arguments): try readNotation(arguments, &pieces)
        case .between: try readBetween()
        case .over: buffer = []
        }
    }

    // MARK: text

    private mutating func readText(_ pieces: inout [Piece]) throws(ToolScanner.Stop) {
        let openings = form.openings.map { Array($0.utf8) }
        let found = openings.compactMap { buffer.firstRange(of: $0)?.lowerBound }.min()
        var end = found ?? buffer.count - (openings.map(buffer.heldCount).max() ?? 0)
        while end > 0, buffer[end - 1].isSpace { end -= 1 }
        if end > 0 { pieces.append(.text(take(end))) }
        guard found != nil else { throw .incomplete }
        state = .opened
    }

    private mutating func take(_ count: Int) -> String {
        defer { buffer.removeFirst(count) }
        return String(decoding: buffer[..<count], as: UTF8.self)
    }

    // MARK: the start of a call

    private mutating func readHead(
        isOpened: Bool, _ pieces: inout [Piece]
    ) throws(ToolScanner.Stop) {
        var scanner = ToolScanner(buffer)
        do throws(ToolScanner.Stop) {
            let head = try ToolHead(&scanner, form, tools, needsOpening: isOpened)
            buffer.removeFirst(scanner.index)
            begin(head, &pieces)
        } catch {
            guard error == .mismatch else { throw error }
            if isOpened { pieces.append(.text(take(openingEnd))) }
            state = .text
        }
    }

    /// The number of buffered bytes to emit as text when an opening delimiter turns out not to
    /// start a tool call. It covers only the delimiter's first character, because a real call may
    /// still follow.
    private var openingEnd: Int { 1 + (buffer.firstIndex { !$0.isSpace } ?? 0) }

    private mutating func begin(_ head: ToolHead, _ pieces: inout [Piece]) {
        name = head.name
        pieces.append(.call(index: callCount, name: name))
        callCount += 1
        switch head.rest {
        case .arguments(let isInObject):
            state = .arguments(JSONSpan(), isInObject: isInObject)
        case .parameters: state = .parameters(count: 0)
        case .notation(let notation): state = .notation(notation)
        case .nothing(let arguments):
            emit(arguments, &pieces)
            endCall()
        }
    }

    private func emit(_ text: String, _ pieces: inout [Piece]) {
        if !text.isEmpty { pieces.append(.arguments(index: callCount - 1, text)) }
    }

    private mutating func endCall() { state = allowsSeveralCalls ? .between : .over }

    // MARK: arguments as JSON

    private mutating func readArguments(
        _ span: JSONSpan, isInObject: Bool, _ pieces: inout [Piece]
    ) {
        let (span, count) = advance(span)
        emit(take(count), &pieces)
        state = .arguments(span, isInObject: isInObject)
        guard span.isWhole else { return }
        if isInObject { state = .ending(JSONSpan(depth: 1)) } else { endCall() }
    }

    private mutating func readEnding(_ span: JSONSpan) {
        let (span, count) = advance(span)
        buffer.removeFirst(count)
        if span.isWhole { endCall() } else { state = .ending(span) }
    }

    /// Scans buffered model output up to the end of the current JSON value or of the buffer,
    /// whichever comes first. Returns the new scan state and the number of bytes scanned.
    private func advance(_ span: JSONSpan) -> (JSONSpan, count: Int) {
        var span = span
        for (index, byte) in buffer.enumerated() {
            span.advance(byte)
            if span.isWhole { return (span, index + 1) }
        }
        return (span, buffer.count)
    }

    private mutating func readNotation(
        _ arguments: ArgumentNotation, _ pieces: inout [Piece]
    ) throws(ToolScanner.Stop) {
        var arguments = arguments
        let count = buffer.count
        emit(arguments.read(&buffer), &pieces)
        state = .notation(arguments)
        if arguments.isWhole {
            endCall()
        } else if buffer.count == count {
            throw .incomplete
        }
    }

    // MARK: delimited arguments

    private var marks: ParameterMarks {
        form.marks.parameters ?? .functions
    }

    private mutating func readParameters(
        _ count: Int, _ pieces: inout [Piece]
    ) throws(ToolScanner.Stop) {
        var scanner = ToolScanner(buffer)
        scanner.skipSpace()
        guard try scanner.skip(marks.name.start) else {
            emit(count == 0 ? "{}" : "}", &pieces)
            return endCall()
        }
        let written = try scanner.text(upTo: marks.name.end.trimmed)
        let attributes =
            marks.value.start.isEmpty ? "" : try scanner.text(upTo: marks.value.start)
        // The first newline belongs to the tag.
        if marks.hasOwnLines, try scanner.next == UInt8(ascii: "\n") { scanner.index += 1 }
        let parameter = ToolParameter(written, of: tools[name], attributes: attributes)
        let start = (count == 0 ? "{" : ", ") + JSONText.quoted(written) + ": "
        emit(parameter.isText ? start + "\"" : start, &pieces)
        buffer.removeFirst(scanner.index)
        state = .parameter(parameter, count: count)
    }

    private mutating func read(
        _ parameter: ToolParameter, _ count: Int, _ pieces: inout [Piece]
    ) throws(ToolScanner.Stop) {
        let end = parameter.end(in: buffer, tags)
        guard let next = end.next else {
            guard parameter.isText, end.count > 0 else { throw .incomplete }
            return emit(ToolParameter.escaped(take(end.count)), &pieces)
        }
        let value = take(end.count)
        buffer.removeFirst(next - end.count)
        emit(
            parameter.isText ? ToolParameter.escaped(value) + "\"" : parameter.json(value), &pieces)
        state = .parameters(count: count + 1)
    }

    // MARK: after a call

    private mutating func readBetween() throws(ToolScanner.Stop) {
        var scanner = ToolScanner(buffer)
        scanner.skipSpace()
        state = try next(&scanner)
        buffer.removeFirst(scanner.index)
    }

    /// Consumes the delimiters that close a tool call, and returns the parser's next state.
    private func next(_ scanner: inout ToolScanner) throws(ToolScanner.Stop) -> State {
        switch form {
        case .tagged, .marked:
            for closing in form.marks.closings {
                var next = scanner
                next.skipSpace()
                if try next.skip(closing) { scanner = next }
            }
            return .text
        case .listed(let marks):
            if try scanner.skip(",") { return .beginning }
            _ = try scanner.skip("]")
            for closing in marks.end.isEmpty ? [] : [marks.end, "</tool_call>"] {
                var next = scanner
                next.skipSpace()
                if try next.skip(closing) { scanner = next }
            }
            return .text
        case .python(let marks):
            // Each of these is optional before the next call.
            for closing in [",", "]", marks.end] {
                scanner.skipSpace()
                _ = try scanner.skip(closing)
            }
            return .beginning
        case .bare:
            // Some models write several calls, although the format allows only one.
            var other = scanner
            if try !other.skip(";") { _ = try other.skip(",") }
            other.skipSpace()
            guard try other.next == UInt8(ascii: "{") else { return .text }
            scanner = other
            return .beginning
        }
    }
}
