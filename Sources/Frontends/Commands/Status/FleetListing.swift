import JSON
import MeshSession
import Platform
import Presence
import Primitives

/// The tables of `bored status` and `bored list`. They are made from a `FleetReport`'s JSON, which
/// is what a user without the fleet's credentials gets from the API server.
struct FleetListing {
    /// A computer or a model.
    struct Row {
        let json: JSONValue

        var name: String { text("name") }
        var state: String { text("state") }
        var origin: String { text("origin") }
        var isLocal: Bool { json["isLocal"] == .bool(true) }
        var isPinned: Bool { json["isPinned"] == .bool(true) }
        var isOffline: Bool { state == "offline" }
        var isBuiltIn: Bool { json["isBuiltIn"] == .bool(true) }

        func text(_ key: String) -> String { TerminalText.shown(json[key]?.string ?? "") }
        func number(_ key: String) -> Int { json[key]?.integer ?? 0 }
        func size(_ key: String) -> String { json[key]?.integer.map(sizeText) ?? "-" }
        func names(_ key: String) -> [String] {
            (json[key]?.array ?? []).compactMap(\.string).map { TerminalText.shown($0) }
        }
        func rows(_ key: String) -> [Row] { (json[key]?.array ?? []).map(Row.init) }

        var explainedState: String {
            text("reason").isEmpty ? state : "\(state): \(text("reason"))"
        }

        var places: String {
            let whole = (json["wholeOn"]?.array ?? []).compactMap(\.string)
            let names = (json["computers"]?.array ?? []).compactMap(\.string)
                .map { whole.contains($0) ? $0 : $0 + " (in part)" }
            return names.isEmpty ? "-" : TerminalText.shown(names.joined(separator: ", "))
        }
    }

    let json: JSONValue

    init(json: JSONValue) { self.json = json }

    init(_ report: FleetReport) {
        json = (try? JSONValue(parsing: Array(report.json.text.utf8))) ?? .null
    }

    var computers: [Row] { Row(json: json).rows("computers") }
    var models: [Row] { Row(json: json).rows("models") }
    var isPrivate: Bool { json["isPrivate"] == .bool(true) }
    var isClosed: Bool { json["isClosed"] == .bool(true) }
    var omittedCount: Int { Row(json: json).number("omittedCount") }

    var computerTable: [String] {
        let rows = computers.map { computer -> [String] in
            let name = computer.name + (computer.isLocal ? " (this one)" : "")
            guard !computer.isOffline else {
                let age = Int(SystemClock.wallSeconds()) - computer.number("lastSeen")
                let since =
                    computer.number("lastSeen") > 0 && age >= 60
                    ? " for " + durationText(seconds: age / 60 * 60) : ""
                return [name, "offline" + since, "-", "-", "-"]
            }
            let loaded = computer.rows("models").map(\.name).filter { name in
                !models.contains { $0.isBuiltIn && $0.name == name }
                    && !computer.rows("downloads").contains { $0.text("model") == name }
            }
            let copying = computer.rows("downloads").map {
                "\($0.text("model")) \($0.number("bytes") * 100 / max(1, $0.number("totalBytes")))%"
            }
            return [
                name, computer.explainedState,
                "\(computer.size("memoryUsedBytes")) of \(computer.size("memoryBytes"))",
                computer.size("diskFreeBytes"),
                (loaded + copying).isEmpty ? "-" : (loaded + copying).joined(separator: ", "),
            ]
        }
        return columns([["computer", "state", "memory", "free disk", "models"]] + rows)
            + (omittedCount > 0 ? ["and \(omittedCount) more: see bored health --all"] : [])
    }

    /// - Parameter explains: Whether to say why a model is unavailable.
    static func table(of models: [Row], explains: Bool = true) -> [String] {
        let rows = models.map { model in
            [
                model.name, String(model.text("digest").prefix(8)), model.size("bytes"),
                model.isBuiltIn ? "demo" : model.text("kind"),
                explains ? model.explainedState : model.state,
            ]
        }
        return columns([["model", "digest", "size", "kind", "state"]] + rows)
    }
}

extension [FleetListing.Row] {
    func model(meantBy word: String) -> FleetListing.Row? {
        ModelName.find(
            word, among: self, by: \.name, origin: \.origin, digest: { $0.text("digest") }
        ).first
    }
}
