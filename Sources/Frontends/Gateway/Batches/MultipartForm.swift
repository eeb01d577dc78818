import Primitives

/// A request body of the type `multipart/form-data` (RFC 7578).
struct MultipartForm {
    struct Part {
        var fileName: String?
        var bytes: ArraySlice<UInt8>

        var text: String { String(decoding: bytes.prefix(256), as: UTF8.self) }
    }

    private static let partLimit = 32
    private static let headerByteLimit = 8_192

    private var parts: [String: Part] = [:]

    subscript(name: String) -> Part? { parts[name] }

    init(_ body: [UInt8], contentType: String) throws(GatewayError) {
        guard contentType.lowercased().hasPrefix("multipart/form-data"),
            let boundary = Self.parameters(of: contentType)["boundary"], boundary.utf8.count <= 256
        else {
            throw GatewayError(
                .invalidRequest,
                "Send the file as multipart/form-data, as in curl -F purpose=batch -F file=@FILE.")
        }
        let damaged = GatewayError(
            .invalidRequest, "The multipart/form-data body is malformed or incomplete.")
        let delimiter = Array("\r\n--\(boundary)".utf8)
        let opening = body.starts(with: delimiter[2...]) ? -2 : Self.find(delimiter, in: body[...])
        guard let opening else { throw damaged }
        var rest = body[(opening + delimiter.count)...]
        while !rest.starts(with: "--".utf8) {
            guard parts.count < Self.partLimit, let end = Self.find(delimiter, in: rest),
                let gap = Self.find(Array("\r\n\r\n".utf8), in: rest.prefix(Self.headerByteLimit)),
                gap < end
            else { throw damaged }
            let header = rest[..<gap].split { $0 == 0x0D || $0 == 0x0A }
                .map { String(decoding: $0, as: UTF8.self) }
                .first { $0.lowercased().hasPrefix("content-disposition:") }
            let fields = Self.parameters(of: header ?? "")
            guard let name = fields["name"] else { throw damaged }
            // .NET sends a name that is not ASCII like this (RFC 8187).
            let encoded = fields["filename*"]?.split(separator: "'").last?.percentDecoded
            let part = Part(
                fileName: encoded ?? fields["filename"], bytes: rest[min(gap + 4, end)..<end])
            guard parts.updateValue(part, forKey: name) == nil else {
                throw GatewayError(
                    .invalidRequest, "The form has '\(name.prefix(80))' twice. Send one at a time.")
            }
            rest = rest[(end + delimiter.count)...]
        }
    }

    private static func find(_ wanted: [UInt8], in bytes: ArraySlice<UInt8>) -> Int? {
        var rest = bytes
        while let index = rest.firstIndex(of: wanted[0]) {
            if rest[index...].starts(with: wanted) { return index }
            rest = rest[(index + 1)...]
        }
        return nil
    }

    /// The `name=value` pairs after a header's semicolons. Values may be quoted.
    private static func parameters(of header: String) -> [String: String] {
        var (fields, isQuoted, rest) = ([""], false, header.unicodeScalars[...])
        while let scalar = rest.popFirst() {
            switch scalar {
            case "\"": isQuoted.toggle()
            case ";" where !isQuoted: fields.append("")
            case "\\" where rest.first == "\"" || rest.first == "\\":
                fields[fields.count - 1].unicodeScalars.append(rest.removeFirst())
            default: fields[fields.count - 1].unicodeScalars.append(scalar)
            }
        }
        let pairs = fields.map { $0.trimmingSpaces.split(separator: "=", maxSplits: 1) }
        return Dictionary(
            pairs.filter { $0.count == 2 }.map { ($0[0].lowercased(), String($0[1])) }
        ) { first, _ in first }
    }
}
