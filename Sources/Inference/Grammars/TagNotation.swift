/// A notation for tool arguments in which each member of an object is written between XML-like
/// tags: strings as they are, without quotes or escapes, and other values as JSON.
public struct TagNotation: Hashable, Sendable {
    /// The delimiters before and after the name of an argument that is written between tags.
    public var nameStart = ""
    public var nameEnd = ""
    /// The text between a tagged argument's name and its value, for a string and for other values.
    public var textStart = ""
    public var jsonStart = ""
    /// The tag that closes a tool argument's value, such as `</parameter>`.
    public var closingTag = ""
    /// The closing tag of a tool argument with the newlines that the chat template puts around it.
    public var valueEnd = ""
    /// The tags that can follow a tool call's last argument, such as `</function>`.
    public var callEnds: [String] = []
    /// Whether each tag around a tool argument is one token, so that constrained decoding can
    /// forbid it without forbidding text that starts like it.
    public var areTokens = false

    /// The maximum number of newlines between a tool argument's closing tag and the next tag.
    public static let gapCount = 2

    public init() {}

    /// The tags that make a closing tag before them the end of a tool argument. The notation has no
    /// escapes, so anywhere else a closing tag is part of the value.
    public var followers: [String] { [nameStart] + callEnds }

    /// The byte sequences that end a tagged string argument, and so can't occur inside it.
    var terminators: [String] {
        (0...Self.gapCount).flatMap { count in
            followers.map { closingTag + String(repeating: "\n", count: count) + $0 }
        }
    }

    /// The text after which a model has almost certainly ended a tagged argument and begun the next
    /// tag. Nil if tags are single tokens.
    var likelyEnd: String? { areTokens ? nil : valueEnd + "<" }
}

extension GrammarProgram {
    /// Builds the grammar rule for an unconstrained string between tags, including its closing tag.
    ///
    /// A model that starts a tag which the schema rules out, such as the call's end before a
    /// required argument, must be stopped at the tag's first token. Otherwise the rest of its call
    /// would become part of the string. So after a closing tag, the string may only go on like a
    /// tag that is allowed there.
    mutating func taggedText(_ tags: TagNotation) -> Int {
        let lineFeed = byte("\n", next: Self.end)
        let gap = add(
            .loop(body: lineFeed, minimum: 0, maximum: TagNotation.gapCount, next: Self.end))
        let closing = literal(Array(tags.closingTag.utf8), next: gap)
        let likelyEnd = Array((tags.likelyEnd ?? "").utf8)
        let search = LiteralSearch(tags.terminators.map { Array($0.utf8) }, watching: likelyEnd)
        let places = text(avoiding: search, next: closing)
        guard !likelyEnd.isEmpty else { return places[0] }
        func step(from state: Int, on ranges: ClosedRange<UInt8>...) -> Node {
            .step(
                ranges.flatMap { bytes in
                    search.edges(from: state, on: bytes) { search.isMatch[$0] ? nil : places[$0] }
                })
        }
        // A second closing tag starts like the end of the call too.
        let before = search.state(after: likelyEnd.dropLast())
        let ways = [add(step(from: before, on: 0...255)), add(.gate(.mayEnd, next: closing))]
        self[places[before]] = .fork(ways)
        let (inTag, slash) = (search.state(after: likelyEnd), UInt8(ascii: "/"))
        let ending = add(step(from: inTag, on: slash...slash))
        let opening = add(step(from: inTag, on: 0...slash - 1, slash + 1...255))
        let gates = [add(.gate(.mayEnd, next: ending)), add(.gate(.mayContinue, next: opening))]
        self[places[inTag]] = .fork(gates)
        return places[0]
    }
}
