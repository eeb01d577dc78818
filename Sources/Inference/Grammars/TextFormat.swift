/// The JSON Schema formats that constrained decoding enforces. Each generates only valid strings,
/// though not necessarily all of them.
enum TextFormat: Hashable, Sendable {
    case date, time, dateTime, duration, uuid, email, hostname, ipv4, ipv6, uri, jsonPointer
    case relativeJSONPointer

    /// Looks up a JSON Schema `format` by name. Returns nil for a format that is only an
    /// annotation, as most nonstandard names are. Throws for one that affects validity but can't be
    /// expressed as a regular expression.
    init?(named name: String) throws(PatternError) {
        switch name {
        case "date": self = .date
        case "time": self = .time
        case "date-time": self = .dateTime
        case "duration": self = .duration
        case "uuid", "uuid1", "uuid3", "uuid4", "uuid5": self = .uuid
        case "email", "idn-email": self = .email
        case "hostname", "idn-hostname": self = .hostname
        case "ipv4": self = .ipv4
        case "ipv6": self = .ipv6
        case "uri", "iri", "uri-reference", "iri-reference": self = .uri
        case "json-pointer": self = .jsonPointer
        case "relative-json-pointer": self = .relativeJSONPointer
        case "regex", "uri-template": throw PatternError(reason: "")
        default: return nil
        }
    }

    /// The regular expressions that enforce a JSON Schema format, and their DFA, each built once.
    var known: (rules: PatternRules, automaton: TextAutomaton) {
        switch self {
        case .date: Self.dates
        case .time: Self.times
        case .dateTime: Self.dateTimes
        case .duration: Self.durations
        case .uuid: Self.uuids
        case .email: Self.emails
        case .hostname: Self.hostnames
        case .ipv4: Self.ipv4s
        case .ipv6: Self.ipv6s
        case .uri: Self.uris
        case .jsonPointer: Self.jsonPointers
        case .relativeJSONPointer: Self.relativeJSONPointers
        }
    }

    private static let dates = made("^\(datePattern)$")
    private static let times = made("^\(timePattern)$")
    private static let dateTimes = made("^\(datePattern)T\(timePattern)$")
    private static let durations = made(durationPattern)
    private static let uuids = made("^[0-9a-fA-F]{8}(?:-[0-9a-fA-F]{4}){3}-[0-9a-fA-F]{12}$")
    private static let emails = made("^\(mailbox)(?:\\.\(mailbox))*@\(label)(?:\\.\(label))+$")
    private static let hostnames = made("^\(label)(?:\\.\(label))*$")
    private static let ipv4s = made("^\(ipv4Pattern)$")
    private static let ipv6s = made(ipv6Pattern)
    private static let uris = made(uriPattern)
    private static let jsonPointers = made("^(?:/(?:[^~/]|~[01])*)*$")
    private static let relativeJSONPointers = made(
        "^(?:0|[1-9]\\d{0,8})(?:#|(?:/(?:[^~/]|~[01])*)*)$")

    private static func made(_ pattern: String) -> (rules: PatternRules, automaton: TextAutomaton) {
        do throws(PatternError) {
            let rules = try PatternRules(pattern)
            return (rules, try TextAutomaton(rules))
        } catch {
            preconditionFailure("the pattern of a format \(error.reason)")
        }
    }

    /// A regular expression for valid calendar dates (YYYY-MM-DD) in the years 1 to 9999.
    private static let datePattern: String = {
        let year = "(?:\\d{3}[1-9]|\\d\\d[1-9]0|\\d[1-9]00|[1-9]000)"
        let fourth = "0[48]|[2468][048]|[13579][26]"
        let leapYear = "(?:\\d\\d(?:\(fourth))|(?:\(fourth))00)"
        let long = "(?:0[13578]|1[02])-(?:0[1-9]|[12]\\d|3[01])"
        let short = "(?:0[469]|11)-(?:0[1-9]|[12]\\d|30)"
        let february = "02-(?:0[1-9]|1\\d|2[0-8])"
        return "(?:\(year)-(?:\(long)|\(short)|\(february))|\(leapYear)-02-29)"
    }()

    /// A regular expression for an RFC 3339 time of day, which always has a UTC offset.
    private static let timePattern: String = {
        let clock = "(?:[01]\\d|2[0-3]):[0-5]\\d"
        return "\(clock):[0-5]\\d(?:\\.\\d{1,9})?(?:Z|[+-]\(clock))"
    }()

    private static let durationPattern: String = {
        func part(_ letter: String, _ rest: String = "") -> String {
            "\\d{1,6}\(letter)" + (rest.isEmpty ? "" : "(?:\(rest))?")
        }
        let (day, second) = (part("D"), part("S"))
        let (month, minute) = (part("M", day), part("M", second))
        let date = "(?:\(part("Y", month))|\(month)|\(day))"
        let time = "T(?:\(part("H", minute))|\(minute)|\(second))"
        return "^P(?:\(date)(?:\(time))?|\(time)|\(part("W")))$"
    }()

    private static let mailbox = "[A-Za-z0-9!#$%&'*+/=?^_`{|}~-]+"
    private static let label = "[A-Za-z0-9]+(?:-+[A-Za-z0-9]+)*"

    private static let ipv4Pattern: String = {
        let byte = "(?:25[0-5]|2[0-4]\\d|1\\d\\d|[1-9]?\\d)"
        return "(?:\(byte)\\.){3}\(byte)"
    }()

    /// A regular expression for IPv6 addresses: eight hexadecimal groups, or fewer around a `::`.
    private static let ipv6Pattern: String = {
        let group = "[0-9a-fA-F]{1,4}"
        var ways = ["(?:\(group):){7}\(group)", "::(?:\(group)(?::\(group)){0,6})?"]
        for count in 1...6 {
            let after = 6 - count
            let rest = after > 0 ? "(?:\(group)(?::\(group)){0,\(after)})?" : "(?:\(group))?"
            ways.append("(?:\(group):){\(count)}:\(rest)")
        }
        return "^(?:\(ways.joined(separator: "|")))$"
    }()

    /// A regular expression for URIs that have a host, as nearly all do. The allowed characters
    /// follow RFC 3986.
    private static let uriPattern: String = {
        let character = "(?:[A-Za-z0-9._~!$&'()*+,;=:@-]|%[0-9A-Fa-f]{2})"
        let rest = "(?:\(character)|[/?])*"
        return "^[A-Za-z][A-Za-z0-9+.-]*://\(label)(?:\\.\(label))*(?::\\d{1,4})?"
            + "(?:/(?:\(character)|/)*)?(?:\\?\(rest))?(?:#\(rest))?$"
    }()
}
