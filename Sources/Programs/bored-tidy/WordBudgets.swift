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
        "README.md": 750,
        "docs/README.md": 450,
        "docs/getting-started/hardware.md": 500,
        "docs/getting-started/home.md": 1_500,
        "docs/getting-started/installation.md": 950,
        "docs/getting-started/windows-and-macos.md": 600,
        "docs/how-it-works.md": 750,
        "docs/operating/access.md": 600,
        "docs/operating/api-server.md": 800,
        "docs/operating/containers.md": 650,
        "docs/operating/curators-guide.md": 500,
        "docs/operating/gpu.md": 550,
        "docs/operating/idle-detection.md": 650,
        "docs/operating/kubernetes.md": 750,
        "docs/operating/monitoring.md": 750,
        "docs/operating/nat-traversal.md": 550,
        "docs/operating/open-swarms.md": 400,
        "docs/operating/operators-guide.md": 1_650,
        "docs/operating/running-a-node.md": 750,
        "docs/operating/sandbox.md": 500,
        "docs/operating/upgrading.md": 2_000,
        "docs/troubleshooting.md": 1_500,
        "docs/using/api-clients.md": 750,
        "docs/using/api-keys.md": 650,
        "docs/using/batch.md": 400,
        "docs/using/coding-agents.md": 500,
        "docs/using/curated-swarms.md": 550,
        "docs/using/earnings.md": 400,
        "docs/using/embeddings.md": 450,
        "docs/using/fine-tuning.md": 850,
        "docs/using/images.md": 200,
        "docs/using/jobs.md": 1_150,
        "docs/using/models.md": 1_100,
        "docs/using/privacy.md": 950,
        "docs/using/prompts-and-chat.md": 700,
        "docs/using/records.md": 700,
        "docs/using/rendezvous.md": 450,
        "docs/using/speed.md": 900,
        "docs/using/swift-libraries.md": 650,
        "docs/using/tables.md": 250,
        "docs/using/verification.md": 700,
        "docs/using/web-ui.md": 800,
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
