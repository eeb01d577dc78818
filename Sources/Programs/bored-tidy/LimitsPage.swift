import Foundation

/// Generates the manual's page on limits. Most are internal to their modules, so their values are
/// read from the sources: the members of `Limits`, and the constants of the web UI's scripts.
struct LimitsPage {
    struct Failure: Error, CustomStringConvertible {
        let description: String
    }

    /// The expressions that each name is declared as.
    private var declarations: [String: [String]] = [:]

    init(tree: Tree) {
        for path in tree.paths where path.hasPrefix("Sources/") {
            let isScript = path.hasSuffix(".js")
            let text = isScript || path.hasSuffix(".swift") ? tree.text(path) : ""
            guard isScript || text.mentions(" Limits {") else { continue }
            var isInLimits = false
            for line in text.split(separator: "\n") {
                if line.first != " " {
                    isInLimits = ["extension Limits {", "public enum Limits {"].contains(line)
                }
                guard isInLimits || isScript && line.first != " ",
                    let match = line.firstMatch(
                        of: /(?:static let|const) (\w+)(?:: \w+)? = ([^;]+)/)
                else { continue }
                declarations[String(match.1), default: []].append(String(match.2))
            }
        }
    }

    func text() throws(Failure) -> String {
        var page = """
            # Limits

            These limits are built in. Unless a row says otherwise, BoredMesh refuses what exceeds
            one, and says so. The limits that you can set are among the [options](commands.md).

            """
        for (heading, rows) in Self.sections {
            page += "\n## \(heading)\n\n| What | Limit |\n| --- | ---: |\n"
            for (name, meaning) in rows { page += "| \(meaning) | \(try shown(name)) |\n" }
        }
        return page
    }

    /// The value with its unit, which follows from the name or from `Interval`.
    private func shown(_ name: String) throws(Failure) -> String {
        let value = try value(of: name)
        let units: [(name: String, size: Int)] =
            if name.hasSuffix("Time") || name.hasSuffix("Timeout") || name.hasSuffix("Seconds") {
                [("days", 86_400), ("h", 3_600), ("min", 60), ("s", 1)]
            } else if name.contains("Byte") || name.hasPrefix("largest") {
                [("GiB", 1 << 30), ("MiB", 1 << 20), ("MB", 1_000_000), ("KiB", 1 << 10)]
                    + [("bytes", 1)]
            } else {
                [("billion", 1_000_000_000), ("million", 1_000_000)]
            }
        // One day reads better as 24 hours.
        let unit = units.first { value % $0.size == 0 && (value > $0.size || $0.name != "days") }
        let digits = String(value / (unit?.size ?? 1))
        let grouped = digits.enumerated().map { index, digit in
            (index > 0 && (digits.count - index) % 3 == 0 ? "," : "") + String(digit)
        }
        return grouped.joined() + (unit.map { " " + $0.name } ?? "")
    }

    /// Evaluates a product or a shift of numbers and other limits. A time is in seconds.
    private func value(of name: String) throws(Failure) -> Int {
        if let number = Double(name.replacing("_", with: "")) { return Int(number) }
        guard let found = declarations[name], found.count == 1 else {
            throw Failure(description: "'\(name)' is not the name of exactly one limit")
        }
        var (expression, product) = (found[0], 1)
        for (unit, seconds) in [("seconds", 1), ("minutes", 60), ("hours", 3_600)]
        where expression.hasPrefix("Interval.\(unit)(") {
            (expression, product) = (
                String(expression.dropFirst(unit.count + 10).dropLast()), seconds
            )
        }
        for factor in expression.components(separatedBy: " * ") {
            let parts = factor.components(separatedBy: " << ")
            product *= try value(of: parts[0]) << (parts.count > 1 ? value(of: parts[1]) : 0)
        }
        return product
    }
}
