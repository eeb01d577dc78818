/// Formats a duration for people: `40 s`, `14 min`, `3 h 20 min`, `2 days`.
public func durationText(seconds: Int) -> String {
    let minutes = seconds / 60 + (seconds % 60 < 30 ? 0 : 1)
    let hours = minutes / 60 + (minutes % 60 < 30 ? 0 : 1)
    switch seconds {
    case ..<120: return "\(seconds) s"
    case ..<3_570: return "\(minutes) min"
    case ..<172_800: return parts((minutes / 60, "h"), (minutes % 60, "min"))
    default: return parts((hours / 24, "days"), (hours % 24, "h"))
    }
}

/// The end of a line of progress, such as `, 3 h 20 min left`. It is empty without an estimate.
public func timeLeftText(seconds: Int?) -> String {
    seconds.map { ", \(durationText(seconds: $0)) left" } ?? ""
}

/// Formats a duration in two units, such as `3 h 20 min`, omitting the second if it is zero.
private func parts(_ first: (Int, String), _ second: (Int, String)) -> String {
    "\(first.0) \(first.1)" + (second.0 == 0 ? "" : " \(second.0) \(second.1)")
}
