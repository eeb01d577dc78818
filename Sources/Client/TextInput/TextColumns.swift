import Tables

/// Decides which columns of a table have its texts and IDs. A usual name only proposes a column,
/// and the values must bear it out.
struct TextColumns {
    static let textNames = [
        "text", "content", "contents", "document", "passage", "body", "sentence", "page_content",
        "chunk",
    ]
    private static let idNames = ["id", "_id", "doc_id", "docid", "pid", "uid", "uuid"]

    let profile: TableProfile
    let name: String
    let isJSON: Bool

    /// Checks the columns that a layout names, and fills in the others.
    func complete(_ layout: inout TextRows.Layout) throws(TableError) {
        let id = try layout.idColumn == nil ? idColumn() : layout.idColumn
        layout.idColumn = id == "" ? nil : id
        for column in layout.textColumns + [layout.idColumn].compactMap({ $0 })
        where profile[column] == nil {
            throw unclear("has no column \(quoted(column))", "Name one of them.")
        }
        for column in layout.textColumns where UInt(column) != nil && !isJSON {
            guard let cell = profile[column]?.first?.text,
                Self.textNames.contains(cell.lowercased())
            else { continue }
            throw TableError("\(name) starts with a header. Use --column \(cell).")
        }
        if layout.textColumns.isEmpty { layout.textColumns = [try textColumn(beside: id)] }
    }

    private func idColumn() throws(TableError) -> String? {
        let found = fullest(profile.columns.filter { Self.idNames.contains($0.name.lowercased()) })
        guard found.count < 2 else {
            throw unclear("has several IDs", "Choose one with --id-column.")
        }
        return found.first?.name
    }

    private func textColumn(beside id: String?) throws(TableError) -> String {
        let named = profile.columns.filter { Self.textNames.contains($0.name.lowercased()) }
        let others = profile.columns.filter { $0.name != id }
        // An empty column may be where the text should have been.
        let texts = others.filter { !$0.isNumeric && ($0.byteCount > 0 || $0.valueCount == 0) }
        var found = fullest(named.filter { !$0.isNumeric || texts.isEmpty || $0.name == "text" })
        // In CSV, an unknown name may be a title, or the first text of a file without a header.
        let hasHeader =
            id != nil
            || others.contains {
                $0.numberCount == profile.rowCount && !$0.name.contains(where: \.isNumber)
            }
        if found.isEmpty, isJSON { found = others.count == 1 ? others : texts }
        if found.count > 1 || found.isEmpty && hasHeader {
            found = fullest(found.isEmpty ? texts : found).filter { $0.isProse || $0.isVariedText }
            if found.first?.isProse == false { found = [] }
        }
        guard found.count == 1, let chosen = found.first else {
            let hasNames = isJSON || hasHeader || profile["0"] != nil
            let byNumber = hasNames ? "" : ", or by its number if there is no header"
            throw unclear(
                "does not show which column has the text", "Name it with --column\(byNumber).")
        }
        for other in texts where other.isProse && other.objectCount == 0 {
            guard let reason = advantage(of: other, over: chosen) else { continue }
            throw unclear(
                "may have its text in \(quoted(chosen.name)) or in \(quoted(other.name)), which "
                    + reason, "Name one with --column.")
        }
        return chosen.name
    }

    /// What suggests that the chosen column only says where the other's text is from.
    private func advantage(of other: ColumnProfile, over chosen: ColumnProfile) -> String? {
        if chosen.isNumeric { return "has words" }
        if !chosen.isVaried, other.distinctCount >= 2 * chosen.distinctCount {
            return "varies more"
        }
        let mayBeLabel =
            chosen.name.lowercased() != "text" && (!chosen.isProse || !chosen.isLong)
        return mayBeLabel && other.byteCount > 3 * chosen.byteCount
            && 2 * other.distinctCount > chosen.distinctCount ? "is much longer" : nil
    }

    /// Leaves out the columns that are mostly empty, if another has a value in every row.
    private func fullest(_ columns: [ColumnProfile]) -> [ColumnProfile] {
        guard columns.contains(where: { $0.valueCount == profile.rowCount }) else { return columns }
        return columns.filter { 2 * $0.valueCount > profile.rowCount }
    }

    private func unclear(_ cause: String, _ remedy: String) -> TableError {
        let names = quoted(columns: profile.columns.map(\.name))
        return TableError("\(name) \(cause). Its columns are \(names). \(remedy)")
    }
}
