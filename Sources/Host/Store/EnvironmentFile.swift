/// The contents of a systemd environment file, which can be edited one variable at a time without
/// disturbing its comments. See `EnvironmentFile=` in systemd.exec(5).
public struct EnvironmentFile: Hashable, Sendable {
    /// The environment file's lines without their final line feeds. An assignment that continues
    /// over several lines is one element.
    private var lines: [Line] = []

    private struct Line: Hashable {
        var bytes: [UInt8]
        /// The variable that an environment file's line assigns; nil for a comment or blank line.
        var name: String?
        var value = ""
        /// Whether an environment file ends inside this line's quotes or after its backslash, so
        /// that any line added below would become part of the value.
        var isUnfinished = false
    }

    public init(_ bytes: [UInt8]) {
        var rest = (bytes.isEmpty || bytes.last == 0x0A ? bytes : bytes + [0x0A])[...]
        while !rest.isEmpty { lines.append(Self.takeLine(from: &rest)) }
    }

    public var bytes: [UInt8] { lines.flatMap { $0.bytes + [0x0A] } }

    /// The value that a service gets for a variable of an environment file: that of its last
    /// assignment. Setting it to nil removes every assignment.
    ///
    /// A new variable goes below its commented-out example, if the file has one.
    public subscript(name: String) -> String? {
        get { lines.last { $0.name == name }?.value }
        set {
            let example = Array("#\(name)=".utf8)
            let place =
                lines.firstIndex { $0.name == name }
                ?? lines.firstIndex { $0.bytes.starts(with: example) }.map { $0 + 1 }
                ?? lines.firstIndex(where: \.isUnfinished) ?? lines.count
            lines.removeAll { $0.name == name }
            guard let newValue else { return }
            let bytes = Array("\(name)=".utf8) + Self.quoted(newValue)
            lines.insert(Line(bytes: bytes, name: name, value: newValue), at: place)
        }
    }

    /// The characters that need a backslash between double quotes in an environment file.
    private static let special = Array(#""\`$"#.utf8)
    private static let blanks = Array(" \t\r".utf8)

    private static func quoted(_ value: String) -> [UInt8] {
        let isPlain = value.allSatisfy {
            $0.isASCII && ($0.isLetter || $0.isNumber || "-_./:=@,+[]".contains($0))
        }
        guard !isPlain else { return Array(value.utf8) }
        let (quote, backslash) = (UInt8(ascii: "\""), UInt8(ascii: "\\"))
        let escaped = value.utf8.flatMap { special.contains($0) ? [backslash, $0] : [$0] }
        return [quote] + escaped + [quote]
    }

    private static func takeLine(from rest: inout ArraySlice<UInt8>) -> Line {
        let whole = rest
        let first = rest.prefix { $0 != 0x0A }
        let words = first.drop(while: blanks.contains)
        var line = Line(bytes: [])
        let isComment = words.prefix(1).contains(where: "#;".utf8.contains)
        if !isComment, let equals = words.firstIndex(of: UInt8(ascii: "=")) {
            var name = words[..<equals]
            while name.last.map(blanks.contains) == true { name.removeLast() }
            line.name = String(decoding: name, as: UTF8.self)
            rest = rest[(equals + 1)...]
            line.value = String(decoding: takeValue(from: &rest), as: UTF8.self)
            line.isUnfinished = rest.isEmpty
        } else {
            rest = rest[first.endIndex...]
        }
        rest = rest.dropFirst()
        line.bytes = Array(whole[..<rest.startIndex].dropLast())
        return line
    }

    /// Reads an environment variable's value as systemd does, up to the line feed that ends it.
    private static func takeValue(from rest: inout ArraySlice<UInt8>) -> [UInt8] {
        var value: [UInt8] = []
        rest = rest.drop(while: blanks.contains)
        while let quote = rest.first, "\"'".utf8.contains(quote) {
            rest.removeFirst()
            while let byte = rest.popFirst(), byte != quote {
                guard byte == UInt8(ascii: "\\"), quote == UInt8(ascii: "\""),
                    let next = rest.popFirst()
                else {
                    value.append(byte)
                    continue
                }
                if next != 0x0A { value += special.contains(next) ? [next] : [byte, next] }
            }
            rest = rest.drop(while: blanks.contains)
        }
        var keptCount = value.count
        while let byte = rest.first, byte != 0x0A {
            rest.removeFirst()
            if byte != UInt8(ascii: "\\") {
                value.append(byte)
            } else if let next = rest.popFirst(), next != 0x0A {
                value.append(next)
            }
            if !blanks.contains(byte) { keptCount = value.count }
        }
        return Array(value.prefix(keptCount))
    }
}
