import Tables

/// Finds what people put in a spreadsheet that a program would take for other values.
enum SpreadsheetHabits {
    private static let totals = ["total", "total:", "totals", "grand total", "subtotal"]

    /// What is doubtful about a table's rows, and the remedy. It follows the file's name.
    static func doubt(about rows: [[String]]) -> String? {
        // C's atof reads 0,5 as 0, and 1,000 as 1.
        if let cell = rows.joined().first(where: isNumberWithComma) {
            return "has the number \(quoted(cell)), which most programs cut off at its comma. Use "
                + "a decimal point, and no thousands separator."
        }
        guard rows.count > 2, rows[0].count > 1 else { return nil }
        if let label = rows[rows.count - 1].first(where: { !$0.isEmpty }),
            totals.contains(label.lowercased())
        {
            return "ends with a row of totals. Remove it."
        }
        let numberCounts = rows.lazy.map { $0.count { Double($0) != nil } }
        guard numberCounts[0] == 0, numberCounts.dropFirst().allSatisfy({ $0 > 1 }) else {
            return nil
        }
        return "has a row without numbers below its header, as for units. Remove it."
    }

    private static func isNumberWithComma(_ cell: String) -> Bool {
        guard cell.utf8.contains(UInt8(ascii: ",")) else { return false }
        let groups = cell.drop { " -".contains($0) }.split { ",. ".contains($0) }
        return groups.count > 1 && groups.dropFirst().dropLast().allSatisfy { $0.count == 3 }
            && Double(groups.joined()) != nil
    }
}
