/// Holds the README and the guides to a length that people will read. Rules and limits that don't
/// fit belong in docs/reference.
struct WordBudgets {
    let tree: Tree

    private static let totalWordCount = 33_000
    private static let guides = [
        "README.md", "docs/README.md", "docs/how-it-works.md", "docs/troubleshooting.md",
        "docs/getting-started/", "docs/using/", "docs/operating/",
    ]
    /// The most words in each page, as `wc -w` counts them.
    private static let budgets: [String: Int] = [
        "README.md": 750
    ]

    func check() -> [Finding] {
        let pages = tree.documents.filter { path in Self.guides.contains(where: path.hasPrefix) }
        let table = "Sources/Programs/bored-tidy/WordBudgets.swift"
        var findings: [Finding] = []
        func report(_ message: String, in path: String) {
            findings.append(Finding(path: path, line: 1, message: message))
        }
        for path in pages {
            let count = tree.text(path).utf8.split { $0 == 32 || (9...13).contains($0) }.count
            guard let budget = Self.budgets[path] else {
                report("its \(count) words have no budget in \(table)", in: path)
                continue
            }
            if count > budget {
                report("\(count) words, over its budget of \(budget)", in: path)
            }
        }
        for path in Self.budgets.keys.sorted() where !pages.contains(path) {
            report("\(path) has a budget, but is no guide", in: table)
        }
        let total = Self.budgets.values.reduce(0, +)
        if total > Self.totalWordCount {
            report("the budgets add up to \(total) words, over \(Self.totalWordCount)", in: table)
        }
        return findings
    }
}
