import JSON
import Platform
import Primitives

/// A swarm's health as static files for a web server. They name no node and no address.
struct HealthPage {
    static let option = OptionSpecification(
        .html, .value("DIR"), "like --swarm-wide, and also write a page to publish to DIR")

    private let directory: String

    /// Returns nil without `--html`.
    init?(_ settings: Settings) throws {
        guard let directory = settings.string(.html) else { return nil }
        if !directory.isEmpty { try Files.makeDirectory(directory) }
        guard Files.isDirectory(directory) else {
            throw UsageError("--html takes a directory, not '\(directory)'.")
        }
        let page = directory + "/index.html"
        if Files.byteCount(page) != nil, Files.text(page)?.hasPrefix(Self.signature) != true {
            throw CommandError("\(page) is another page. Choose another directory for --html.")
        }
        self.directory = directory
    }

    /// - Parameter findings: Nil if the swarm did not respond. An older page would hide that.
    func write(_ findings: SwarmFindings?) throws {
        let time = UTCTime(unixSeconds: Int(WallTime.now().seconds)).timestamp
        var json = findings?.json ?? JSONLine()
        json.add("responded", findings != nil)
        json.add("time", time)
        let body = findings.map(Self.body) ?? [Self.element("h2", "The swarm did not respond.")]
        let footer = #"<p>Sampled at <time>\#(time)</time>. <a href="health.json">JSON</a></p>"#
        let html = ([Self.signature, Self.head] + body + [footer]).joined(separator: "\n")
        for (name, text) in [("health.json", json.text), ("index.html", html)] {
            try Files.write(Array((text + "\n").utf8), to: "\(directory)/\(name)", isShared: true)
        }
    }

    private static func body(_ findings: SwarmFindings) -> [String] {
        var parts = [element("h2", findings.verdict), element("p", findings.title)]
        if let dispute = findings.dispute { parts.append(element("p", "Warning: " + dispute)) }
        parts.append(table(findings.rows))
        guard !findings.names.isEmpty else { return parts }
        // Anyone can publish a model under any name.
        let rows = zip(findings.modelRows, ["digest"] + findings.digests).map { $0 + [$1] }
        return parts + [element("p", SwarmFindings.modelCaption), table(rows)]
    }

    private static func table(_ rows: [[String]]) -> String {
        let lines = rows.enumerated().map { index, cells in
            "<tr>" + cells.map { element(index == 0 ? "th" : "td", $0) }.joined() + "</tr>\n"
        }
        return "<table>\n\(lines.joined())</table>"
    }

    private static func element(_ name: String, _ text: String) -> String {
        let escaped = text.unicodeScalars.map { $0 == "<" ? "&lt;" : $0 == "&" ? "&amp;" : "\($0)" }
        return "<\(name)>\(escaped.joined())</\(name)>"
    }

    /// A page that starts with this may be overwritten.
    private static let signature = "<!doctype html><!-- bored health -->"
    private static let head = """
        <html lang="en">
        <meta charset="utf-8">
        <meta name="viewport" content="width=device-width, initial-scale=1">
        <meta name="color-scheme" content="light dark">
        <title>Swarm health</title>
        <style>
        body { font: 1rem/1.5 system-ui, sans-serif; max-width: 50rem; margin: auto; padding: 1rem }
        table { display: block; overflow-x: auto; border-collapse: collapse; white-space: nowrap }
        th, td { padding: .3rem 1.2rem .3rem 0; text-align: left; border-bottom: 1px solid #8885 }
        </style>
        <h1>Swarm health</h1>
        """
}
