/// One input to idle detection, such as CPU load or battery level, with its name, value and source
/// formatted for display.
public struct SignalReading: Hashable, Sendable {
    public var name: String
    public var value: String
    public var source: String

    package init(name: String, value: String, source: String) {
        self.name = name
        self.value = value
        self.source = source
    }
}
