import APIServer
import Customers
import JSON
import Platform
import Primitives
import Store
import Trust

/// `bored audit --list`: the convicted nodes, and their unchecked results in the finished
/// batches of this data directory's servers.
enum ConvictionList {
    static func show(_ settings: Settings) throws -> Int32 {
        let directory = try settings.dataDirectory()
        let convictions = try directory.convictions()
        let standing = convictions.standing.sorted { $0.seconds < $1.seconds }
        let deliveries = try RecalledDelivery.all(
            inBatchesAt: directory.file("batches"), by: convictions)
        let customers =
            deliveries.isEmpty
            ? [] : try CustomerStore.existing(in: directory.path)?.customers() ?? []
        func name(_ id: CustomerID) -> String {
            id == .owner ? "own use" : customers.first { $0.id == id }?.name ?? id.description
        }
        func evidence(_ conviction: Conviction) -> String? {
            guard conviction.proof != nil, conviction.status != .reported else { return nil }
            let file =
                conviction.status == .proven
                ? directory.evidenceFile(of: conviction.node)
                : directory.evidenceFile(ofAccusation: conviction)
            return Files.stamp(file) == nil ? nil : file
        }
        guard settings.wantsJSON else {
            guard !standing.isEmpty else {
                Console.sentence("This computer knows of no convicted node.")
                return 0
            }
            let nodes = standing.map {
                [
                    $0.node.short, $0.status.word, "\(CalendarDay(unixSeconds: $0.seconds))",
                    evidence($0) ?? "-",
                ]
            }
            let batches = deliveries.map {
                [$0.batch, TerminalText.shown(name($0.customer)), $0.node.short, "\($0.ids.count)"]
            }
            var lines = columns([["node", "state", "day", "evidence"]] + nodes)
            if !batches.isEmpty {
                lines +=
                    [""] + columns([["batch", "customer", "node", "unchecked results"]] + batches)
            }
            Console.line(lines.joined(separator: "\n"))
            return 0
        }
        var line = JSONLine()
        line.add("convictions", standing.map { json($0, evidence: evidence($0)) })
        line.add("recalled", deliveries.map { json($0, customer: name($0.customer)) })
        Console.line(line.text)
        return 0
    }

    private static func json(_ conviction: Conviction, evidence: String?) -> JSONLine {
        var line = JSONLine()
        line.add("node", conviction.node.description)
        line.add("status", conviction.status.word)
        line.add("time", raw: "\(conviction.seconds)")
        if let evidence { line.add("evidence", evidence) }
        return line
    }

    private static func json(_ delivery: RecalledDelivery, customer: String) -> JSONLine {
        var line = JSONLine()
        line.add("batch", delivery.batch)
        line.add("customer", customer)
        line.add("node", delivery.node.description)
        line.add("customIDs", raw: "[" + delivery.ids.joined(separator: ",") + "]")
        return line
    }
}
