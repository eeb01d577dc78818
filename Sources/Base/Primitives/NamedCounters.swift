/// What a module has counted since it began.
public protocol NamedCounters: Sendable {
    /// Every count under the name that `bored counters` and Prometheus show. Other people's
    /// programs read these names: they stay, whatever the properties are called.
    var named: KeyValuePairs<String, UInt64> { get }
}
