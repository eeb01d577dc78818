/// Parses a size such as `2G` into bytes, using `usualUnit` if the text has no unit. Returns
/// nil for invalid text.
public func parseByteCount(_ text: String, usualUnit: String = "") -> Int? {
    let digits = text.prefix { $0.isNumber || $0 == "." }
    let units = ["", "k", "m", "g", "t"]
    var unit = text.dropFirst(digits.count).lowercased().replacing("b", with: "")
    // GiB, or Kubernetes's Gi.
    if unit.count == 2, unit.hasSuffix("i") { unit.removeLast() }
    guard let amount = Double(digits),
        let power = units.firstIndex(of: unit.isEmpty ? usualUnit : unit),
        amount * Double(1 << (10 * power)) < 1e18
    else { return nil }
    return Int(amount * Double(1 << (10 * power)))
}
