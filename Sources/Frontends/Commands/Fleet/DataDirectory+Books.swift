import JSON
import Platform
import Statements
import Store
import Wire

extension DataDirectory {
    /// Opens the collected vouchers of the fleet whose key is in this data directory. Throws if the
    /// fleet's policy has no terms of payment.
    func books(of roster: Roster) throws -> FleetBooks {
        guard let terms = Self.policy(of: roster.fleet, in: path)?.payment else {
            throw CommandError(
                "This fleet's policy names no rates and gateways, so no work is paid. Add them "
                    + "with bored fleet apply.")
        }
        return try FleetBooks(in: path, fleet: roster.fleet, terms: terms)
    }
}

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
