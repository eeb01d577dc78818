import Diagnosing
import FleetAdministration
import Identity
import JSON
import MeshNode
import Policies
import Presence
import Primitives
import Store
import Trust
import Wire

/// Formats a fleet's status as a table and as JSON.
extension FleetStatus {
    private static func words(for overrides: OwnerOverrides) -> [String] {
        let all: [(OwnerOverrides, String)] = [
            (.models, "models"), (.hours, "hours"), (.memory, "memory"), (.threads, "threads"),
            (.dailyTraffic, "daily_data"),
        ]
        return all.filter { overrides.contains($0.0) }.map(\.1)
    }

    /// A node's work in units, with three decimal places.
    private static func units(_ status: MemberStatus) -> String {
        "\(status.milliunits / 1_000)." + String(1_000 + status.milliunits % 1_000).dropFirst()
    }

    // MARK: text

    var text: String {
        var title = "\(counted(memberCount, "member")), \(counted(onlineCount, "node")) online"
        if isSample {
            title = "\(counted(memberCount, "member")); a sample of \(counted(onlineCount, "node"))"
            if let estimate { title += ", of about \(decimal(estimate.value, 0)) online" }
        }
        let staged = policy.percent < 100 ? ", rolled out to \(policy.percent)%" : ""
        title += policy.sequence == 0 ? ". No policy." : ". Policy \(policy.sequence)\(staged)."
        let header = [
            "member", "node", "state", "version", "policy", "owner overrides", "layers", "units",
            "requests", "failures",
        ]
        let clones = clonedNodes.map {
            "Two computers have the key of node \($0.short), as after a disk was cloned. Delete "
                + "the files key and certificate in the data directory of one."
        }
        let ambiguous = ambiguousNames
        let table = columns([header] + rows.map { cells($0, ambiguous) })
        return ([title, ""] + table + clones + rows.compactMap(convictionSentence)).joined(
            separator: "\n") + "\n"
    }

    private func convictionSentence(_ row: Row) -> String? {
        guard let found = conviction(of: row) else { return nil }
        let (name, day) = (
            TerminalText.shown(Self.label(row)), CalendarDay(unixSeconds: found.seconds)
        )
        guard found.status != .proven else { return "\(name) signed a wrong result on \(day)." }
        return "A gateway says that \(name) signed a wrong result on \(day). To verify that, "
            + (found.status == .accused
                ? "pull the model, and run this again." : "run this while the gateway is online.")
    }

    /// Nil if nobody's pay is held.
    var heldNote: String? {
        let names = Set(rows.filter { held.contains($0.member) }.map(Self.label)).sorted()
        return names.isEmpty ? nil : heldPayNote(names)
    }

    /// Names the nodes that may still admit a revoked member. Nil if there are none.
    var pendingNote: String? {
        let names = uninformed.map { TerminalText.shown(Self.label($0)) }
        guard !names.isEmpty else { return nil }
        return "(A revocation is pending on \(Finding.abridged(names)). A node admits the revoked "
            + "member until it has heard, and one from before 0.3.0 can't confirm.)"
    }

    private static func label(_ row: Row) -> String {
        row.name.isEmpty ? row.member.short : row.name
    }

    /// The names that stand for several versions of a model, as during an update.
    private var ambiguousNames: Set<String> {
        let models = rows.flatMap { $0.report?.status?.models ?? [] }
        let versions = Dictionary(grouping: models, by: \.name)
        return Set(versions.filter { Set($0.value.map(\.digest)).count > 1 }.keys)
    }

    private var clonedNodes: [NodeID] {
        Set(rows.flatMap { $0.report?.status?.clonedNodes ?? [] }).sorted()
    }

    private func cells(_ row: Row, _ ambiguous: Set<String>) -> [String] {
        let status = row.report?.status
        var state = "never seen"
        if row.report != nil {
            let presence = status?.presence ?? .idle
            state = presence == .idle ? "online" : "online, \(presence.word)"
        } else if let seconds = row.sighting?.seconds {
            state = "seen \(durationText(seconds: Int(clamping: now - min(now, seconds)))) ago"
        }
        if let found = conviction(of: row) { state += ", " + found.status.word }
        var policy = row.sighting.map { $0.policySequence == 0 ? "none" : "\($0.policySequence)" }
        if status?.followsPreviousRules == true { policy? += ", previous rules" }
        if let report = row.report, status == nil {
            policy = report.followsPolicies ? "no reply" : "needs an update"
        }
        let cells: [String?] = [
            Self.label(row), row.sighting?.node.short, state,
            row.sighting?.version, policy,
            status.map { Self.words(for: $0.overrides).joined(separator: ", ") },
            status?.models.compactMap { Self.layers($0, ambiguous) }.joined(separator: ", "),
            status.map(Self.units),
            status.map { "\($0.requestCount)" }, status.map { "\($0.failureCount)" },
        ]
        return cells.map { $0.flatMap { $0.isEmpty ? nil : TerminalText.shown($0) } ?? "-" }
    }

    private static func layers(_ model: MemberStatus.Model, _ ambiguous: Set<String>) -> String? {
        guard !model.name.isEmpty else { return "\(model.digest.short) not found" }
        let name = model.name + (ambiguous.contains(model.name) ? " (\(model.digest.short))" : "")
        return model.layers.isEmpty ? nil : "\(name) \(model.layers.inclusiveText)"
    }

    // MARK: JSON

    var json: JSONLine {
        var line = JSONLine()
        line.add("policy", raw: "\(policy.sequence)")
        line.add("rollout", policy.percent)
        line.add("memberCount", memberCount)
        line.add("onlineCount", onlineCount)
        line.add("sampled", isSample)
        if let estimate { line.add("onlineEstimate", estimate.value) }
        line.add("clonedNodes", clonedNodes.map(\.description))
        line.add("pendingOn", uninformed.compactMap(\.sighting?.node.description))
        line.add("members", rows.map(json))
        return line
    }

    private func json(_ row: Row) -> JSONLine {
        var line = JSONLine()
        line.add("name", row.name)
        line.add("member", row.member.description)
        line.add("online", row.report != nil)
        if let found = conviction(of: row) {
            var conviction = JSONLine()
            conviction.add("status", found.status.word)
            conviction.add("time", raw: "\(found.seconds)")
            conviction.add("payHeld", held.contains(row.member))
            line.add("conviction", conviction)
        }
        guard let sighting = row.sighting else { return line }
        line.add("node", sighting.node.description)
        line.add("lastSeen", raw: "\(sighting.seconds)")
        line.add("version", sighting.version)
        line.add("policy", raw: "\(sighting.policySequence)")
        guard let status = row.report?.status else { return line }
        line.add("previousRules", status.followsPreviousRules)
        line.add("presence", status.presence.word)
        line.add("overrides", Self.words(for: status.overrides))
        line.add(
            "models",
            status.models.map { model -> JSONLine in
                var object = JSONLine()
                object.add("name", model.name)
                object.add("digest", model.digest.description)
                object.add("layers", Array(model.layers.range))
                return object
            })
        line.add("units", raw: Self.units(status))
        line.add("tokens", raw: "\(status.tokenCount)")
        line.add("requests", raw: "\(status.requestCount)")
        line.add("failures", raw: "\(status.failureCount)")
        return line
    }
}
