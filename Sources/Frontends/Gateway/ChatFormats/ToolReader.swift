import JSON

/// Splits the text of an answer, as it grows, into what the client reads and calls of tools.
///
/// However the text is cut into pieces, the calls are the same. Text that only looks like a call,
/// or calls what is not there, stays text. Space around calls is dropped.
struct ToolReader: Sendable {
    typealias Piece = AnswerReader.Piece

    private enum State: Hashable, Sendable {
        /// There are no tools, and all text is the client's.
        case plain
        /// A call may begin here without an opening.
        case beginning
        case text
        /// An opening comes next, perhaps behind space.
        case opened
        /// The arguments come as JSON, perhaps within the object of the call.
        case arguments(JSONSpan, isInObject: Bool)
        /// The arguments are whole, and the object around them ends.
        case ending(JSONSpan)
        /// Arguments come in tags; `count` of them are there.
        case parameters(count: Int)
        case parameter(ToolParameter, count: Int)
        case notation(ArgumentNotation)
        case between
        /// Nothing may follow the only call.
        case over
    }

    private let form: ToolCallFormat
    private let tools: [String: Tool]
    private let allowsSeveralCalls: Bool
    private var state: State
    /// What can't be told yet.
    private var buffer: [UInt8] = []
    private var callCount = 0
    private var name = ""

    /// - Parameters:
    ///   - chat: has the tools that may be called.
    ///   - form: how the model writes calls.
    init(_ chat: Chat, form: ToolCallFormat) {
        self.form = form
        tools = Dictionary(chat.tools.map { ($0.name, $0) }) { first, _ in first }
        allowsSeveralCalls = chat.allowsSeveralCalls
        let isPlain = chat.tools.isEmpty || chat.toolChoice == .never
        state = isPlain ? .plain : form.needsNoOpening ? .beginning : .text
    }

    mutating func read(_ text: String) -> [Piece] {
        if state == .plain { return text.isEmpty ? [] : [.text(text)] }
        buffer += text.utf8
        var pieces: [Piece] = []
        while !buffer.isEmpty {
            do { try step(&pieces) } catch { break }
        }
        return pieces
    }

    /// What was held back, when the answer has ended.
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

    /// Goes on by what the buffer begins with; throws `incomplete` where that can't be told yet.
    private mutating func step(_ pieces: inout [Piece]) throws(ToolScanner.Stop) {
        switch state {
        case .plain: return
        case .beginning, .opened: try readHead(&pieces)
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

    // MARK: the beginning of a call

    private mutating func readHead(_ pieces: inout [Piece]) throws(ToolScanner.Stop) {
        var scanner = ToolScanner(buffer)
        do throws(ToolScanner.Stop) {
            let head = try ToolHead(&scanner, form, tools, needsOpening: state == .opened)
            buffer.removeFirst(scanner.index)
            begin(head, &pieces)
        } catch {
            guard error == .mismatch else { throw error }
            if state == .opened { pieces.append(.text(take(openingEnd))) }
            state = .text
        }
    }

    /// Where the first character of the opening ends: what follows it may be a call after all.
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
            tell(arguments, &pieces)
            endCall()
        }
    }

    private func tell(_ text: String, _ pieces: inout [Piece]) {
        if !text.isEmpty { pieces.append(.arguments(index: callCount - 1, text)) }
    }

    private mutating func endCall() { state = allowsSeveralCalls ? .between : .over }

    // MARK: arguments as JSON

    private mutating func readArguments(
        _ span: JSONSpan, isInObject: Bool, _ pieces: inout [Piece]
    ) {
        let (span, count) = advance(span)
        tell(take(count), &pieces)
        state = .arguments(span, isInObject: isInObject)
        guard span.isWhole else { return }
        if isInObject { state = .ending(JSONSpan(depth: 1)) } else { endCall() }
    }

    private mutating func readEnding(_ span: JSONSpan) {
        let (span, count) = advance(span)
        buffer.removeFirst(count)
        if span.isWhole { endCall() } else { state = .ending(span) }
    }

    /// Up to the end of the span, or of the buffer.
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
        tell(arguments.read(&buffer), &pieces)
        state = .notation(arguments)
        if arguments.isWhole {
            endCall()
        } else if buffer.count == count {
            throw .incomplete
        }
    }

    // MARK: arguments between marks

    private var marks: ParameterMarks {
        form.marks.parameters ?? .functions
    }

    private mutating func readParameters(
        _ count: Int, _ pieces: inout [Piece]
    ) throws(ToolScanner.Stop) {
        var scanner = ToolScanner(buffer)
        scanner.skipSpace()
        guard try scanner.skip(marks.name.start) else {
            tell(count == 0 ? "{}" : "}", &pieces)
            return endCall()
        }
        let written = try scanner.text(upTo: marks.name.end.trimmed)
        let attributes =
            marks.value.start.isEmpty ? "" : try scanner.text(upTo: marks.value.start)
        // One line feed belongs to the tag.
        if marks.hasOwnLines, try scanner.next == UInt8(ascii: "\n") { scanner.index += 1 }
        let parameter =
            attributes.contains("string=\"true\"")
            ? ToolParameter.text : ToolParameter(written, of: tools[name])
        let start = (count == 0 ? "{" : ", ") + JSONText.quoted(written) + ": "
        tell(parameter.isText ? start + "\"" : start, &pieces)
        buffer.removeFirst(scanner.index)
        state = .parameter(parameter, count: count)
    }

    private mutating func read(
        _ parameter: ToolParameter, _ count: Int, _ pieces: inout [Piece]
    ) throws(ToolScanner.Stop) {
        let end = Array(marks.value.end.trimmed.utf8)
        let lineFeed: [UInt8] = marks.hasOwnLines ? [0x0A] : []
        guard let range = buffer.firstRange(of: end) else {
            guard parameter.isText else { throw .incomplete }
            let held = max(buffer.heldCount(of: end), buffer.heldCount(of: lineFeed + end))
            guard buffer.count > held else { throw .incomplete }
            return tell(ToolParameter.escaped(take(buffer.count - held)), &pieces)
        }
        var value = String(decoding: buffer[..<range.lowerBound], as: UTF8.self)
        if marks.hasOwnLines, value.utf8.last == 0x0A { value.unicodeScalars.removeLast() }
        buffer.removeFirst(range.upperBound)
        tell(
            parameter.isText ? ToolParameter.escaped(value) + "\"" : parameter.json(value), &pieces)
        state = .parameters(count: count + 1)
    }

    // MARK: behind a call

    private mutating func readBetween() throws(ToolScanner.Stop) {
        var scanner = ToolScanner(buffer)
        scanner.skipSpace()
        state = try next(&scanner)
        buffer.removeFirst(scanner.index)
    }

    /// Goes behind what belongs to the last call, and says what may follow.
    private func next(_ scanner: inout ToolScanner) throws(ToolScanner.Stop) -> State {
        switch form {
        case .tagged, .marked:
            for closing in form.marks.closings {
                var next = scanner
                next.skipSpace()
                if try next.skip(closing) { scanner = next }
            }
            return .text
        case .listed:
            if try scanner.skip(",") { return .beginning }
            _ = try scanner.skip("]")
            return .text
        case .python(let marks):
            // Another call may follow with and without these.
            for closing in [",", "]", marks.end] {
                scanner.skipSpace()
                _ = try scanner.skip(closing)
            }
            return .beginning
        case .bare:
            // Some write several calls, though the form has one only.
            var other = scanner
            if try !other.skip(";") { _ = try other.skip(",") }
            other.skipSpace()
            guard try other.next == UInt8(ascii: "{") else { return .text }
            scanner = other
            return .beginning
        }
    }
}
