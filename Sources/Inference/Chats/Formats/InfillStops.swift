public import Primitives
public import Transformers

/// Ends an editor's completion at a stop string, at the end of its block, or when its time is up.
public struct InfillStops: TextStops {
    private let infill: Infill
    private let now: @Sendable () -> Instant
    private var stops: StopStrings
    private var deadline: Instant?
    /// The indentation so far of a new line that has nothing else yet.
    private var indentCount: Int?
    private var isAtLimit = false

    /// The stop string that ended the response, or an empty string for one of the other limits.
    public var found: String? { isAtLimit ? "" : stops.found }
    public var isSuspended: Bool {
        get { stops.isSuspended }
        set { stops.isSuspended = newValue }
    }

    public init(_ infill: Infill, stopStrings: [String], now: @escaping @Sendable () -> Instant) {
        (self.infill, self.now, stops) = (infill, now, StopStrings(stopStrings))
    }

    public mutating func append(_ text: String) -> String {
        if deadline == nil { deadline = infill.timeLimit.map { now() + $0 } }
        return limited(stops.append(text))
    }

    public mutating func finish() -> String { limited(stops.finish()) }

    private mutating func limited(_ text: String) -> String {
        var shown = ""
        for scalar in text.unicodeScalars where !isAtLimit {
            if scalar == " " || scalar == "\t" {
                indentCount? += 1
            } else if indentCount ?? .max < infill.indentCount {
                isAtLimit = true
                break
            } else {
                indentCount = scalar == "\n" ? 0 : nil
                if scalar == "\n", let deadline { isAtLimit = now() > deadline }
            }
            shown.unicodeScalars.append(scalar)
        }
        return shown
    }
}
