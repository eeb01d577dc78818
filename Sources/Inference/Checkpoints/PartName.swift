/// The parsed name of one shard of a model, such as `model-00002-of-00003.gguf`.
public struct PartName: Hashable, Sendable {
    /// The parts of a model shard's file name before and after its `-00002-of-00003` numbering.
    private let stem: Substring
    private let ending: Substring
    /// The shard's number among the files of a split model, from 1 to `count`.
    public let number: Int
    public let count: Int

    /// Parses a shard's file name, such as `model-00002-of-00003.gguf`. Returns nil for any other
    /// name.
    public init?(_ name: String) {
        guard let dot = name.lastIndex(of: ".") else { return nil }
        let numbers = name[..<dot].suffix("-00001-of-00003".utf8.count)
        let parts = numbers.split(separator: "-", omittingEmptySubsequences: false)
        guard parts.count == 4, parts[0].isEmpty, parts[2] == "of", parts[1].utf8.count == 5,
            parts[3].utf8.count == 5, let number = Int(parts[1]), let count = Int(parts[3]),
            count > 0, (1...count).contains(number)
        else { return nil }
        self.number = number
        self.count = count
        stem = name[..<numbers.startIndex]
        ending = name[dot...]
    }

    /// Returns the file name of another shard of the same model.
    public func name(ofPart number: Int) -> String {
        func digits(_ number: Int) -> String {
            String(repeating: "0", count: max(0, 5 - String(number).utf8.count)) + String(number)
        }
        return "\(stem)-\(digits(number))-of-\(digits(count))\(ending)"
    }
}
