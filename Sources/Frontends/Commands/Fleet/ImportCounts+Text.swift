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
        return line
    }

    var sentence: String {
        var parts = ["Added \(counted(added, "voucher"))", "\(known) already known"]
        if ignored > 0 { parts.append("\(ignored) not signed by a gateway") }
        if forged > 0 { parts.append("\(forged) forged") }
        let names = customers > 0 ? " Read \(counted(customers, "customer name"))." : ""
        return parts.joined(separator: ", ") + "." + names
    }
}
