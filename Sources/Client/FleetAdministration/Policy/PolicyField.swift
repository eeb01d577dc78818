import JSON
import Primitives
import Statements
import TextInput
import Wire

/// A mistake in a policy file, in a sentence that names the file and the key.
public struct PolicyFileError: Error, CustomStringConvertible {
    public let description: String
}

/// One value in a fleet's policy file. Its errors name the file, the key and what is expected.
struct PolicyField {
    let value: JSONValue
    let file: String
    /// The keys that lead to a value in a policy file, such as `limits.memory`.
    var path = ""

    func fault(_ predicate: String) -> PolicyFileError {
        PolicyFileError(
            description: (path.isEmpty ? file : "In \(file), \(path)") + " \(predicate)")
    }

    func expected(_ what: String) -> PolicyFileError {
        fault("must be \(what), not \(ControlCharacters.escaped(value.kind)).")
    }

    /// Checks that a value in a policy file is an object without unknown keys.
    ///
    /// - Parameter hints: The right key for each of some likely wrong ones.
    func requireKeys(among known: [String], hints: [String: String] = [:]) throws {
        guard let object = value.object else { throw expected("an object") }
        guard let key = object.keys.first(where: { !known.contains($0) }) else { return }
        let folded = key.trimmingSpaces.lowercased()
        let advice =
            (hints[folded] ?? nearest(to: folded, among: known)).map { "Did you mean '\($0)'?" }
            ?? "Its keys are \(known.joined(separator: ", "))."
        throw fault("has the unknown key '\(ControlCharacters.escaped(key))'. \(advice)")
    }

    /// A member of an object in a policy file, or nil if it is missing or null.
    subscript(key: String) -> PolicyField? {
        guard let member = value[key], member != .null else { return nil }
        return PolicyField(value: member, file: file, path: path.isEmpty ? key : "\(path).\(key)")
    }

    func required(_ key: String) throws -> PolicyField {
        guard let field = self[key] else { throw fault("needs the key '\(key)'.") }
        return field
    }

    /// The elements of an array in a policy file. Any other value counts as an array of one.
    func elements(limit: Int) throws -> [PolicyField] {
        guard let all = value.array else { return [self] }
        guard all.count <= limit else { throw fault("can have at most \(limit) entries.") }
        return all.enumerated().map { PolicyField(value: $1, file: file, path: "\(path)[\($0)]") }
    }

    /// A string in a policy file without surrounding spaces, or nil for any other kind of value.
    var text: String? { value.string.map { String($0.trimmingSpaces) } }

    func integer(in range: ClosedRange<Int>) throws -> Int {
        guard let number = value.integer ?? text.flatMap({ Int($0) }), range.contains(number) else {
            throw expected("a whole number from \(range.lowerBound) to \(range.upperBound)")
        }
        return number
    }

    /// A size in a policy file, in bytes. One below a mebibyte is taken for a forgotten unit.
    func byteCount() throws -> UInt64 {
        let count =
            value.integer ?? text.flatMap { parseByteCount($0.filter { $0 != " " }) }
        guard let count, (1 << 20..<1 << 60).contains(count) else {
            throw expected("a size of at least 1M, such as \"512M\" or \"8G\"")
        }
        return UInt64(count)
    }

    /// An amount of money in a policy file, in millionths of its currency. It is never rounded.
    func micros() throws -> UInt64 {
        let micros = text.map(Figures.micros(of:)) ?? value.number.flatMap(Self.micros(of:))
        guard let micros, micros <= PaymentTerms.priceLimit else {
            throw expected(
                "an amount from 0 to a billion with at most six decimal places, such as \"0.02\"")
        }
        return micros
    }

    /// The millionths that a JSON number stands for. Parsing and division both round to the nearest
    /// `Double`, so they agree exactly for a decimal with at most six places.
    private static func micros(of number: Double) -> UInt64? {
        guard (0...1e9).contains(number) else { return nil }
        let micros = UInt64(number * 1e6 + 0.5)
        return Double(micros) / 1e6 == number ? micros : nil
    }
}
