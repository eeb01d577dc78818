import Primitives

import var Glibc.LC_ALL
import func Glibc.newlocale
import func Glibc.strftime_l
import struct Glibc.tm
import func Glibc.uselocale
import func Glibc.vsnprintf

/// Python's two string formatting mechanisms, `%` and `str.format`.
struct Format {
    /// A Python format specification: the contents of `{:...}`, or a `%` conversion.
    struct Specification {
        var fill: Unicode.Scalar = " "
        /// The alignment in a Python format specification: `<`, `>`, `^` or `=`, or nil for the
        /// default of the value's type.
        var alignment: Unicode.Scalar?
        var sign: Unicode.Scalar = "-"
        var isAlternate = false
        var hasCommas = false
        var width = 0
        var precision: Int?
        var type: Unicode.Scalar = "s"
    }

    let budget: RenderBudget

    init(_ budget: RenderBudget) { self.budget = budget }

    /// Evaluates Python's printf-style string formatting, `format % values`.
    func percent(_ format: String, _ values: Value) throws(TemplateError) -> String {
        let all = Text.scalars(format)
        var queue = [values][...]
        if case .tuple(let items) = values { queue = items.all[...] }
        var mapped = false
        var result = TextWriter()
        var index = 0
        while index < all.count {
            guard all[index] == "%" else {
                try result.write(all[index])
                index += 1
                continue
            }
            index += 1
            guard index < all.count else { throw .failed("a format ends with an incomplete '%'") }
            if all[index] == "%" {
                try result.write("%")
                index += 1
                continue
            }
            var value: Value?
            if all[index] == "(", let end = all[index...].firstIndex(of: ")") {
                guard case .mapping(let members) = values else {
                    throw .failed("a format with names needs a mapping")
                }
                let name = Text.string(all[index + 1..<end])
                guard let member = members[name] else {
                    throw .failed("a format refers to the missing key \(Value.string(name).brief)")
                }
                (value, mapped, index) = (member, true, end + 1)
            }
            let specification = try percentSpecification(all, &index)
            if value == nil {
                guard let next = queue.popFirst() else {
                    throw .failed("not enough values for a format")
                }
                value = next
            }
            if let value { try result.write(formatted(value, specification)) }
        }
        if case .mapping = values { mapped = true }
        guard queue.isEmpty || mapped else { throw .failed("a format does not use all its values") }
        return result.text
    }

    private func percentSpecification(
        _ all: [Unicode.Scalar], _ index: inout Int
    ) throws(TemplateError) -> Specification {
        var specification = Specification()
        specification.alignment = ">"
        while index < all.count, "-+ #0".unicodeScalars.contains(all[index]) {
            switch all[index] {
            case "-": specification.alignment = "<"
            case "0":
                if specification.alignment != "<" {
                    (specification.fill, specification.alignment) = ("0", "=")
                }
            case "#": specification.isAlternate = true
            default: specification.sign = all[index]
            }
            index += 1
        }
        specification.width = try number(all, &index) ?? 0
        if index < all.count, all[index] == "." {
            index += 1
            specification.precision = try number(all, &index) ?? 0
        }
        guard index < all.count else { throw .failed("a format has no type") }
        specification.type = all[index] == "i" || all[index] == "u" ? "d" : all[index]
        index += 1
        return specification
    }

    private func number(
        _ all: [Unicode.Scalar], _ index: inout Int
    ) throws(TemplateError) -> Int? {
        let start = index
        while index < all.count, ("0"..."9").contains(all[index]) { index += 1 }
        guard index > start else { return nil }
        guard let value = Int(Text.string(all[start..<index])), value <= 10_000 else {
            throw .tooLarge("a width of more than 10000")
        }
        return value
    }

    /// Evaluates Python's `str.format`, which replaces the `{...}` fields of a string with
    /// arguments.
    func braces(
        _ format: String, _ positional: [Value], _ named: [(name: String, value: Value)],
        member: (Value, String, _ isItem: Bool) throws(TemplateError) -> Value
    ) throws(TemplateError) -> String {
        let all = Text.scalars(format)
        var result = TextWriter()
        var (index, counter) = (0, 0)
        while index < all.count {
            let scalar = all[index]
            index += 1
            guard scalar == "{" || scalar == "}" else {
                try result.write(scalar)
                continue
            }
            if index < all.count, all[index] == scalar {
                try result.write(scalar)
                index += 1
                continue
            }
            guard scalar == "{", let end = all[index...].firstIndex(of: "}") else {
                throw .failed("a format has an unmatched brace")
            }
            let field = all[index..<end]
            index = end + 1
            let colon = field.firstIndex(of: ":") ?? field.endIndex
            let head = field[..<colon]
            let mark = head.firstIndex(of: "!") ?? head.endIndex
            var value = try lookUp(head[..<mark], positional, named, &counter, member)
            if mark < head.endIndex {
                let isWritten = head[head.endIndex - 1] == "r"
                value = .string(try isWritten ? value.repr(budget) : value.str(budget))
            }
            let text = Array(field[min(colon + 1, field.endIndex)...])
            try result.write(
                text.isEmpty ? value.str(budget) : formatted(value, specification(text, of: value)))
        }
        return result.text
    }

    private func lookUp(
        _ path: Text.Scalars, _ positional: [Value], _ named: [(name: String, value: Value)],
        _ counter: inout Int,
        _ member: (Value, String, _ isItem: Bool) throws(TemplateError) -> Value
    ) throws(TemplateError) -> Value {
        let first = Text.string(path.prefix { $0 != "." && $0 != "[" })
        var rest = path.dropFirst(first.unicodeScalars.count)
        var value: Value
        if first.isEmpty || Int(first) != nil {
            let position = Int(first) ?? counter
            if first.isEmpty { counter += 1 }
            guard positional.indices.contains(position) else {
                throw .failed("a format refers to the missing argument \(position)")
            }
            value = positional[position]
        } else {
            guard let found = named.first(where: { $0.name == first }) else {
                throw .failed(
                    "a format refers to the missing argument \(Value.string(first).brief)")
            }
            value = found.value
        }
        while let mark = rest.first {
            rest = rest.dropFirst()
            let name = Text.string(rest.prefix { $0 != "." && $0 != "[" && $0 != "]" })
            rest = rest.dropFirst(name.unicodeScalars.count)
            if mark == "[" { rest = rest.dropFirst() }
            value = try member(value, name, mark == "[")
        }
        return value
    }

    private func specification(
        _ text: [Unicode.Scalar], of value: Value
    ) throws(TemplateError) -> Specification {
        var specification = Specification()
        var index = 0
        let signs = "<>^=".unicodeScalars
        if text.count > 1, signs.contains(text[1]) {
            (specification.fill, specification.alignment, index) = (text[0], text[1], 2)
        } else if signs.contains(text[0]) {
            (specification.alignment, index) = (text[0], 1)
        }
        if index < text.count, "+- ".unicodeScalars.contains(text[index]) {
            specification.sign = text[index]
            index += 1
        }
        if index < text.count, text[index] == "#" {
            specification.isAlternate = true
            index += 1
        }
        if index < text.count, text[index] == "0" {
            if specification.alignment == nil {
                (specification.fill, specification.alignment) = ("0", "=")
            }
            index += 1
        }
        specification.width = try number(text, &index) ?? 0
        if index < text.count, text[index] == "," {
            specification.hasCommas = true
            index += 1
        }
        if index < text.count, text[index] == "." {
            index += 1
            specification.precision = try number(text, &index) ?? 0
        }
        let isNumber = value.realNumber != nil
        specification.type = isNumber ? (value.wholeNumber != nil ? "d" : "g") : "s"
        if case .number = value, specification.precision == nil { specification.type = "r" }
        if index < text.count {
            specification.type = text[index]
            index += 1
        }
        guard index == text.count else {
            throw .failed("a format specification is invalid")
        }
        if specification.alignment == nil { specification.alignment = isNumber ? ">" : "<" }
        return specification
    }
}

// MARK: values

extension Format {
    func formatted(_ value: Value, _ specification: Specification) throws(TemplateError) -> String {
        var body: String
        var isNegative = false
        switch specification.type {
        case "s", "r", "a":
            body = try specification.type == "s" ? value.str(budget) : value.repr(budget)
            if specification.type == "r", value.realNumber != nil { break }
            if let precision = specification.precision {
                body = Text.string(body.unicodeScalars.prefix(precision))
            }
            return padded(body, specification)
        case "c":
            if let text = value.text { return padded(text, specification) }
            return padded(try character(value.wholeNumber ?? 63), specification)
        case "d", "x", "X", "o", "b":
            guard let number = value.wholeNumber ?? truncated(value, specification) else {
                throw .failed("the format requires an integer, not \(value.typeName)")
            }
            isNegative = number < 0
            let radix = ["x": 16, "X": 16, "o": 8, "b": 2][String(specification.type)] ?? 10
            body = String(number.magnitude, radix: radix, uppercase: specification.type == "X")
            if specification.isAlternate, radix != 10 {
                body = "0" + String(specification.type) + body
            }
        case "f", "F", "e", "E", "g", "G", "%":
            guard let number = value.realNumber else {
                throw .failed("the format requires a number, not \(value.typeName)")
            }
            isNegative = number < 0 || number.sign == .minus
            body = Decimals.text(number.magnitude, specification)
        default: throw .failed("the format '\(specification.type)' is not supported")
        }
        if specification.type == "r", body.hasPrefix("-") {
            isNegative = true
            body.removeFirst()
        }
        if specification.hasCommas { body = grouped(body) }
        let sign = isNegative ? "-" : specification.sign == "-" ? "" : String(specification.sign)
        guard specification.alignment == "=" else { return padded(sign + body, specification) }
        let missing = specification.width - sign.count - body.count
        return sign + String(repeating: String(specification.fill), count: max(missing, 0)) + body
    }

    /// Converts a code point to a string. A surrogate becomes "?", because Swift strings can't
    /// contain one.
    private func character(_ code: Int) throws(TemplateError) -> String {
        guard let code = UInt32(exactly: code), code < 0x110000 else {
            throw .failed("\(code) is not a valid code point")
        }
        return Unicode.Scalar(code).map { String($0) } ?? "?"
    }

    private func truncated(_ value: Value, _ specification: Specification) -> Int? {
        guard case .number(let number) = value, specification.type == "d", number.magnitude < 0x1p62
        else {
            return nil
        }
        return Int(number)
    }

    /// Inserts commas as thousands separators.
    private func grouped(_ body: String) -> String {
        let whole = body.prefix { ("0"..."9").contains($0) }
        var result = ""
        for (position, digit) in whole.enumerated() {
            if position > 0, (whole.count - position) % 3 == 0 { result += "," }
            result.append(digit)
        }
        return result + body.dropFirst(whole.count)
    }

    private func padded(_ text: String, _ specification: Specification) -> String {
        let left = specification.alignment == "<" ? 0 : specification.alignment == "^" ? 1 : 2
        return Text.padded(
            text, to: specification.width, with: specification.fill, left: left, of: 2)
    }
}

// MARK: formatting numbers and dates with the C library

/// Formats numbers with C's `printf`, which rounds exactly, as Python does.
enum Decimals {
    /// Formats a floating-point number with one of Python's format types `e`, `f`, `g` or `%`.
    static func text(_ value: Double, _ specification: Format.Specification) -> String {
        let precision = specification.precision ?? 6
        guard specification.type != "%" else { return fixed(value * 100, precision) + "%" }
        let flag = specification.isAlternate ? "#" : ""
        return printed("%" + flag + ".*" + String(specification.type), precision, value)
    }

    /// Formats a number with `digitCount` decimal places.
    static func fixed(_ value: Double, _ digitCount: Int) -> String {
        printed("%.*f", digitCount, value)
    }

    private static func printed(_ format: String, _ precision: Int, _ value: Double) -> String {
        // The largest Double has 309 digits before the point.
        var buffer = [CChar](repeating: 0, count: precision + 320)
        let capacity = buffer.count
        // The thread's locale determines the decimal point, so switch it for this call only.
        let locale = unsafe uselocale(cLocale)
        // The format takes an Int32 and a Double, and the write is bounded by the buffer's size.
        let count = unsafe withVaList([Int32(precision), value]) {
            unsafe vsnprintf(&buffer, capacity, format, $0)
        }
        _ = unsafe uselocale(locale)
        return text(buffer, Int(count))
    }

    fileprivate static func text(_ buffer: [CChar], _ count: Int) -> String {
        String(decoding: buffer.prefix(count).map { UInt8(truncatingIfNeeded: $0) }, as: UTF8.self)
    }
}

/// The C locale, independent of the process's locale. It is immutable and never freed.
private nonisolated(unsafe) let cLocale = unsafe newlocale(1 << LC_ALL, "C", nil)

/// Formats a UTC time the way Python's `datetime.strftime` formats a naive datetime.
struct DateText {
    private let secondsSince1970: Int
    private let time: UTCTime

    init(secondsSince1970: Int) {
        self.secondsSince1970 = secondsSince1970
        time = UTCTime(unixSeconds: secondsSince1970)
    }

    func formatted(_ format: String) throws(TemplateError) -> String {
        var result = TextWriter()
        var rest = Text.scalars(format)[...]
        while let scalar = rest.first {
            if let directive = directive(rest) {
                try result.write(text(of: directive))
                rest = rest.dropFirst(directive.count)
            } else {
                try result.write(scalar)
                rest = rest.dropFirst()
            }
        }
        return result.text
    }

    /// Parses the `strftime` directive at the start of `text`: a percent sign, flags, a width, a
    /// modifier and a letter.
    private func directive(_ text: Text.Scalars) -> Text.Scalars? {
        guard text.first == "%" else { return nil }
        let flags = text.dropFirst().prefix { "_-0^#+".unicodeScalars.contains($0) }
        let width = text[flags.endIndex...].prefix { ("0"..."9").contains($0) }
        let modifier = text[width.endIndex...].prefix(1).prefix { $0 == "E" || $0 == "O" }
        guard let code = text[modifier.endIndex...].first,
            code == "%" || code.isASCII && code.properties.isAlphabetic
        else { return nil }
        return text[...modifier.endIndex]
    }

    private func text(of directive: Text.Scalars) throws(TemplateError) -> String {
        switch directive.last {
        // A naive datetime has no time zone.
        case "z", "Z": return ""
        case "f": return "000000"
        // C would interpret the fields as local time.
        case "s": return String(secondsSince1970)
        default: break
        }
        let second = Int32(time.secondOfDay)
        // The zone is left empty, because no remaining directive reads it.
        var fields = unsafe tm(
            tm_sec: second % 60, tm_min: second / 60 % 60, tm_hour: second / 3_600,
            tm_mday: Int32(time.day), tm_mon: Int32(time.month - 1),
            tm_year: Int32(time.year - 1_900), tm_wday: Int32(time.weekday),
            tm_yday: Int32(time.dayOfYear), tm_isdst: 0, tm_gmtoff: 0, tm_zone: nil)
        var buffer = [CChar](repeating: 0, count: 1_024)
        let capacity = buffer.count
        // The write is bounded by the buffer's size. A result of 0 means that it did not fit.
        let count = unsafe strftime_l(
            &buffer, capacity, Text.string(directive), &fields, cLocale)
        guard count > 0 else { throw .tooLarge("a date field of more than 1023 characters") }
        return Decimals.text(buffer, count)
    }
}
