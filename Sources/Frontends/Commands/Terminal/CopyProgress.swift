import Primitives

/// Shows the progress of a copy: as a bar in a terminal, and otherwise as a line per tenth.
struct CopyProgress {
    private let subject: String
    private var bar = ProgressBar()
    private var shownTenths: Int?

    init(of subject: String) { self.subject = TerminalText.shown(subject) }

    mutating func show(_ done: Int, of total: Int) {
        let share = Double(done) / Double(max(1, total))
        let words = "copying \(subject): \(sizeText(done)) of \(sizeText(total))"
        if ProgressBar.isPossible {
            bar.show(share, words)
        } else if exchange(&shownTenths, with: Int(share * 10)) != Int(share * 10) {
            Console.note("(\(words))")
        }
    }

    mutating func finish() { bar.clear() }
}
