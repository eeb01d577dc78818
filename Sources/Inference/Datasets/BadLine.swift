import Tables

/// A record in a file of training data that can't be used.
public struct BadLine: Hashable, Sendable, CustomStringConvertible {
    /// The record's file, if there are several.
    public var file: String?
    /// The line on which the record starts, counted from 1.
    public var line: Int
    /// The record's number in the file, counted from 1, or nil if it starts its line.
    public var item: Int?
    /// What is wrong, as a sentence.
    public var cause: String
    /// What to do about it, as a sentence.
    public var remedy: String

    public var description: String {
        "Line \(line)\(item.map { ", example \($0)" } ?? "")\(file.map { " of \($0)" } ?? ""): "
            + "\(cause) \(remedy)"
    }
}

/// The reason why a whole file of training data is rejected.
public struct DatasetError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The file's name, the cause and the remedy, in whole sentences.
    public let description: String

    init(_ description: String) { self.description = description }
}

/// What is wrong with a record, wherever it is in the file.
struct Problem: Error {
    var cause: String
    var remedy: String
    /// The record's length in tokens, if a higher maximum length would admit it.
    var neededLength: Int?

    init(_ cause: String, _ remedy: String) {
        self.cause = cause
        self.remedy = remedy
    }

    init(_ problem: RowProblem) {
        let isProse = problem.cause.hasSuffix("is not a JSON object.")
        self.init(
            problem.cause,
            isProse ? "Remove it, or use --format plain if the file is prose." : problem.remedy)
    }

    init(unused field: String, beside format: DatasetFormat) {
        self.init(
            "\(quoted(field)) looks like content, but would not be learned.",
            "Name the columns to use, as in --column prompt=NAME --column context=NAME --column "
                + "response=NAME, or leave it out with --format \(format.rawValue).")
    }

    static let media = Problem(
        "The example has an image, audio or a file.", "Remove it: only text can be trained on.")
}
