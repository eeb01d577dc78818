import Tables

extension Omissions {
    /// Says on standard error what a run leaves out of its input, with a line for each kind.
    func report() {
        for phrase in phrases { Console.note("(leaving out \(phrase))") }
    }
}
