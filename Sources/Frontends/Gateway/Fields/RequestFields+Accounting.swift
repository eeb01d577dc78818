import JSON
import Primitives

/// Accounts for every field of a request: it is read, declared harmless, refused, or reported.
extension RequestFields {
    /// Throws if a field would change the output on another server, and can't here.
    func refuseUnsupported(in kinds: RequestKinds) throws(GatewayError) {
        try forEachField(in: kinds) { fields, name, rule throws(GatewayError) in
            guard let rule, case .refused(let neutral) = rule.treatment,
                !neutral.has(fields.object[name] ?? .null)
            else { return }
            throw .unsupported(fields.fullName(name), rule.note)
        }
    }

    /// The fields that parsing has not read, and that no rule allows to go unread.
    func ignored(in kinds: RequestKinds) -> [String] {
        var names: [String] = []
        try? forEachField(in: kinds) { fields, name, rule in
            guard rule?.treatment ?? .honored == .honored else { return }
            let unread = fields.unread(name).prefix(Limits.ignoredFieldCount - names.count)
            names += unread.map(Gateway.printable(field:))
        }
        return names
    }

    /// Visits the fields that are not null, with the members of objects of settings in their place.
    private func forEachField(
        in kinds: RequestKinds, group: String = "",
        _ visit: (RequestFields, String, FieldRule?) throws(GatewayError) -> Void
    ) throws(GatewayError) {
        for (name, value) in zip(object.keys, object.values) where value != .null {
            let isOptions = name == "options" && kinds.isSubset(of: .ollama)
            if group.isEmpty, value.object != nil, isOptions || FieldRule.isGroup(name, in: kinds) {
                try object(name)?.forEachField(
                    in: isOptions ? .options : kinds, group: isOptions ? "" : name + ".", visit)
            } else {
                try visit(self, name, FieldRule.rule(for: group + name, in: kinds))
            }
        }
    }
}

extension Gateway {
    /// A field's name as headers, logs and terminals can take it: shortened, and percent-encoded.
    public static func printable(field name: String) -> String {
        name.utf8.prefix(64).map { byte in
            let scalar = Unicode.Scalar(byte)
            let isPlain =
                scalar.isASCII && scalar.properties.isAlphabetic
                || "0123456789_-.".utf8.contains(byte)
            return isPlain
                ? String(scalar) : (byte < 16 ? "%0" : "%") + String(byte, radix: 16).uppercased()
        }.joined()
    }
}
