import Commands
import Foundation
import Gateway
import Store

/// The pages of the manual that are made from the program's own tables.
struct GeneratedPages {
    let tree: Tree

    private static let notice = "<!-- Generated from the sources by `make manual`. -->\n"

    /// Reports each page that differs from what it should be, or rewrites it.
    func check(rewriting: Bool) -> [Finding] {
        let pages: KeyValuePairs<String, () throws -> String> = [
            "docs/reference/commands.md": { CommandReference.page },
            "docs/reference/data-directory.md": { Self.dataDirectory },
            "docs/reference/limits.md": { try LimitsPage(tree: tree).text() },
            "docs/reference/request-fields.md": { FieldReference.page },
        ]
        return pages.compactMap { path, generate in
            do {
                let text = Self.notice + (try generate())
                guard text != tree.text(path) else { return nil }
                guard rewriting else {
                    return Finding(path: path, line: 1, message: "out of date; run make manual")
                }
                try text.write(toFile: tree.root + "/" + path, atomically: true, encoding: .utf8)
                return nil
            } catch {
                return Finding(path: path, line: 1, message: "\(error)")
            }
        }
    }

    private static var dataDirectory: String {
        let introduction = """
            # The data directory

            BoredMesh keeps its keys, models and state in one directory. That is `/var/lib/bored`
            for the installed services, and `~/.bored` otherwise, unless `--data` or `BORED_DATA`
            names another. Most files appear only when their feature is used.

            Each node needs a directory of its own. `--data DIR/node-#` picks the first of `node-1`,
            `node-2` and so on that is not in use. On a file system without locks, use a directory
            from one machine at a time. On one without permissions, other users can read the keys.

            The last column says whether [`bored fleet backup`](commands.md#bored-fleet-backup)
            saves a file. A word in capitals stands for a part of the name that varies.

            """
        return DataFile.sections.reduce(introduction) { page, section in
            let rows = section.value.map { file in
                let isSaved = file.backup == .omitted ? "No" : "Yes"
                return "| `\(file.name)` | \(file.contents) | \(isSaved) |\n"
            }
            return page + "\n## \(section.key)\n\n| File | Contents | In a backup |\n"
                + "| --- | --- | --- |\n" + rows.joined()
        }
    }
}
