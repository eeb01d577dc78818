import Diagnosing
import Platform
import Primitives
import Store

extension Finding {
    /// The finding as a paragraph for the terminal.
    func lines(width: Int) -> [String] {
        let shown = TerminalText.shown(title)
        let line =
            "\(isFault ? Terminal.styled(shown, .fault) : shown): \(TerminalText.shown(text))"
        return TextLines.wrap(line, width: width, indent: 2)
    }
}

extension Diagnosis {
    /// Prints the faults to standard error, beside output whose format scripts rely on.
    func noteFaults() {
        for line in faults.flatMap({ $0.lines(width: .max) }) { Console.note(line) }
    }
}
