import Circle
import JSON
import MeshSession
import Platform
import Presence
import Primitives
import Store

/// The tables of `bored status` and `bored list`. Their texts are safe to print.
struct FleetListing {
    struct Model {
        let name, digest, kind, state, reason, origin: String
        let byteCount, layerCount, contextLength: Int
        var acceptsImages = false
        var isBuiltIn = false
        /// The computers that store some of it, and those that store all of it.
        var computers: [String] = []
        var wholeOn: [String] = []
        /// What `--json` prints for it.
        let json: String

        var explainedState: String { reason.isEmpty ? state : "\(state): \(reason)" }

        var places: String {
            listed(computers.map { wholeOn.contains($0) ? $0 : $0 + " (in part)" })
        }
    }

    struct Computer {
        let name, state, reason: String
        let isLocal: Bool
        let lastSeen, memoryByteCount, usedByteCount: Int
        let freeDiskByteCount: Int?
        let loaded: [(name: String, lower: Int, upper: Int, claim: ClaimReason?)]
        let downloads: [(name: String, byteCount: Int, totalByteCount: Int)]

        var isOffline: Bool { state == "offline" }
    }

    var computers: [Computer] = []
    var models: [Model] = []
    /// The models that went with a former member, and the repositories that have them.
    var lostModels: [(name: String, source: String)] = []
    var isPrivate = false
    var omittedCount = 0
    /// What `bored status --json` prints for it.
    var json = "null"

    var computerTable: [String] {
        let rows = computers.map { computer -> [String] in
            let name = computer.name + (computer.isLocal ? " (this one)" : "")
            guard !computer.isOffline else {
                let age = Int(SystemClock.wallSeconds()) - computer.lastSeen
                let since =
                    computer.lastSeen > 0 && age >= 60
                    ? " for " + durationText(seconds: age / 60 * 60) : ""
                return [name, "offline" + since, "-", "-", "-"]
            }
            // During an update, a computer has several versions of a model.
            var seen: Set<String> = []
            let loaded = computer.loaded.map(\.name).filter { name in
                seen.insert(name).inserted && !models.contains { $0.isBuiltIn && $0.name == name }
                    && !computer.downloads.contains { $0.name == name }
            }
            let copying = computer.downloads.map {
                "\($0.name) \($0.byteCount * 100 / max(1, $0.totalByteCount))%"
            }
            return [
                name, computer.state + (computer.reason.isEmpty ? "" : ": \(computer.reason)"),
                "\(sizeText(computer.usedByteCount)) of \(sizeText(computer.memoryByteCount))",
                computer.freeDiskByteCount.map(sizeText) ?? "-", Self.listed(loaded + copying),
            ]
        }
        return columns([["computer", "state", "memory", "free disk", "models"]] + rows)
            + (omittedCount > 0 ? ["and \(omittedCount) more: see bored health --all"] : [])
    }

    /// - Parameter explains: Whether to say why a model is unavailable.
    static func table(of models: [Model], explains: Bool = true) -> [String] {
        let rows = models.map { model in
            [
                model.name, String(model.digest.prefix(8)), sizeText(model.byteCount),
                model.isBuiltIn ? "demo" : model.kind,
                explains ? model.explainedState : model.state,
            ]
        }
        return columns([["model", "digest", "size", "kind", "state"]] + rows)
    }

    static func listed(_ names: [String]) -> String {
        names.isEmpty ? "-" : names.joined(separator: ", ")
    }
}

extension FleetListing {
    init(_ report: FleetReport) {
        let shown = TerminalText.shown
        self.init(
            isPrivate: report.snapshot.isPrivate, omittedCount: report.snapshot.omittedCount,
            json: report.json.text)
        computers = report.snapshot.members.map { member in
            let inventory = member.inventory
            return Computer(
                name: shown(inventory.name), state: member.condition, reason: member.reason ?? "",
                isLocal: inventory.node == report.localNode?.id, lastSeen: Int(inventory.seenAt),
                memoryByteCount: member.memoryByteCount, usedByteCount: member.usedByteCount,
                freeDiskByteCount: inventory.takenAt > 0 ? Int(inventory.freeByteCount) : nil,
                loaded: member.loaded.map {
                    (shown($0.copy.name), $0.layers.lower, $0.layers.upper, $0.claim)
                },
                downloads: member.downloads.map {
                    (shown($0.name), Int($0.fetchedByteCount), Int($0.wantedByteCount))
                })
        }
        models = report.models.map { model in
            let about = model.about
            return Model(
                name: shown(about.name), digest: about.model.description, kind: "\(about.kind)",
                state: model.state.rawValue, reason: shown(model.obstacle?.reason ?? ""),
                origin: shown(model.origin), byteCount: Int(about.byteCount),
                layerCount: about.layerCount, contextLength: Int(about.contextLength),
                acceptsImages: about.acceptsImages, isBuiltIn: about.isBuiltIn,
                computers: model.computers.map(shown), wholeOn: model.wholeOn.map(shown),
                json: report.json(model).text)
        }
        lostModels = report.lost.filter { $0.command != nil }.map {
            (shown($0.about.name), shown($0.about.origin))
        }
    }

    /// Reads the report that a user without the fleet's credentials gets from the API server.
    init(json fleet: JSONValue) {
        self.init(
            isPrivate: fleet.flag("isPrivate"), omittedCount: fleet.count("omittedCount"),
            json: JSONText.of(fleet))
        computers = fleet.rows("computers").map { row in
            Computer(
                name: row.text("name"), state: row.text("state"), reason: row.text("reason"),
                isLocal: row.flag("isLocal"), lastSeen: row.count("lastSeen"),
                memoryByteCount: row.count("memoryBytes"),
                usedByteCount: row.count("memoryUsedBytes"),
                freeDiskByteCount: row["diskFreeBytes"]?.integer,
                loaded: row.rows("models").map { held in
                    let bounds = held.rows("layers").compactMap(\.integer)
                    let claim = ClaimReason.allCases.first { "\($0)" == held.text("claim") }
                    return (held.text("name"), bounds.first ?? 0, bounds.last ?? 0, claim)
                },
                downloads: row.rows("downloads").map {
                    ($0.text("model"), $0.count("bytes"), $0.count("totalBytes"))
                })
        }
        models = fleet.rows("models").map { row in
            Model(
                name: row.text("name"), digest: row.text("digest"), kind: row.text("kind"),
                state: row.text("state"), reason: row.text("reason"), origin: row.text("origin"),
                byteCount: row.count("bytes"), layerCount: row.count("layers"),
                contextLength: row.count("contextLength"), acceptsImages: row.flag("acceptsImages"),
                isBuiltIn: row.flag("isBuiltIn"), computers: row.rows("computers").map(\.shown),
                wholeOn: row.rows("wholeOn").map(\.shown), json: JSONText.of(row))
        }
        lostModels = fleet.rows("lostModels").filter { $0["source"] != nil }.map {
            ($0.text("name"), $0.text("source"))
        }
    }
}

extension JSONValue {
    fileprivate var shown: String { TerminalText.shown(string ?? "") }
    fileprivate func text(_ key: String) -> String { self[key]?.shown ?? "" }
    fileprivate func count(_ key: String) -> Int { self[key]?.integer ?? 0 }
    fileprivate func flag(_ key: String) -> Bool { self[key] == .bool(true) }
    fileprivate func rows(_ key: String) -> [JSONValue] { self[key]?.array ?? [] }
}

extension [FleetListing.Model] {
    func model(meantBy word: String) -> FleetListing.Model? {
        ModelName.find(word, among: self, by: \.name, origin: \.origin, digest: \.digest).first
    }
}
