import JSON
import Statements

/// Reports what became of the vouchers that were imported or collected into a fleet's books.
extension ImportCounts {
    var json: JSONLine {
        var line = JSONLine()
        line.add("added", added)
        line.add("known", known)
        line.add("ignored", ignored)
        line.add("forged", forged)
        line.add("customers", customers)
        line.add("usage", usage)
        line.add("months", months)
        return line
    }

    var sentence: String {
        var parts = ["Added \(counted(added, "voucher"))", "\(known) already known"]
        if ignored > 0 { parts.append("\(ignored) not signed by a gateway, and kept as unpaid") }
        if forged > 0 { parts.append("\(forged) forged") }
        let names = customers > 0 ? " Read \(counted(customers, "customer name"))." : ""
        let tokens = usage > 0 ? " Added \(counted(usage, "total")) of tokens." : ""
        let closed = months > 0 ? " Closed \(counted(months, "month")) as issued." : ""
        return parts.joined(separator: ", ") + "." + names + tokens + closed
    }
}
