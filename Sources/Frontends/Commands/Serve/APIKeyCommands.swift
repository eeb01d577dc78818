import Customers
import JSON
import Platform
import Primitives
import Statements
import Store

/// `bored api-key add`: creates a customer's API key and shows it once.
enum APIKeyAddCommand: Command {
    static let specification = CommandSpecification(
        "api-key add", "create an API key for a customer of bored serve", operands: "NAME",
        operandCount: 1...1,
        options: KeyTerms.options + KeyDatabase.options,
        notes: [
            "The key is shown only once, and works without a restart. From then on, the server",
            "refuses requests without a key.",
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        let (name, chosen) = (try name(settings.operands[0]), try KeyTerms(settings))
        let (today, terms, database) = (KeyDatabase.today, chosen.terms, try KeyDatabase(settings))
        let (key, customer) = try database.change {
            try $0.addKey(for: name, terms: terms, on: today)
        }
        chosen.noteUnknownModels(in: database.target)
        if customer.isExpired(on: today) {
            Console.note("(This key has already expired, because --until is in the past.)")
        }
        if settings.wantsJSON {
            var line = customer.json(on: today)
            line.add("key", key)
            Console.line(line.text)
            return 0
        }
        Console.note(
            "Added a key for \(customer.name) (\(terms.summary)). It is not shown again:")
        Console.line(key)
        return 0
    }

    private static func name(_ typed: String) throws -> String {
        let name = String(typed.trimmingSpaces)
        guard (1...Limits.customerNameByteCount).contains(name.utf8.count), name.isPlain else {
            throw UsageError(
                "A customer's name must have 1 to \(Limits.customerNameByteCount) bytes and no "
                    + "control characters.")
        }
        guard !["owner", "own use"].contains(name.lowercased()) else {
            throw UsageError("The name '\(name)' stands for your own requests. Choose another.")
        }
        return name
    }
}

/// `bored api-key set`: changes the limits of a customer's API key.
enum APIKeySetCommand: Command {
    static let specification = CommandSpecification(
        "api-key set", "change the limits of a customer's API key", operands: "NAME",
        operandCount: 1...1, options: KeyTerms.options + KeyDatabase.options,
        notes: [
            "Only the limits that you pass change. To lift one, pass none, or all for --model."
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        guard KeyTerms.options.contains(where: { settings.typedNames.contains($0.name) }) else {
            throw UsageError("bored api-key set needs a limit to change, such as --tokens N.")
        }
        let (chosen, database) = (try KeyTerms(settings), try KeyDatabase(settings))
        let customer = try database.change(settings) { store, name in
            try store.changeTerms(of: name) { chosen.apply(settings.typedNames, to: &$0) }
        }
        chosen.noteUnknownModels(in: database.target)
        Console.line(
            settings.wantsJSON
                ? customer.json(on: KeyDatabase.today).text
                : "Changed the key of \(customer.name) (\(customer.terms.summary)).")
        return 0
    }
}

/// `bored api-key rotate`: gives a customer a new API key, and lets the old one expire.
enum APIKeyRotateCommand: Command {
    static let specification = CommandSpecification(
        "api-key rotate", "give a customer a new API key, without an outage", operands: "NAME",
        operandCount: 1...1,
        options: [
            .init(
                .until, .value("DAY"), "last day on which the old key works (default: in a week)",
                variable: "old-key-until")
        ] + KeyDatabase.options,
        notes: [
            "Both keys share the customer's limits and usage. While a key before them still works,",
            "the command needs --until, and ends that key.",
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        let (typed, today) = (try KeyTerms.lastDay(settings), KeyDatabase.today)
        let lastDay = typed ?? today + 7
        let (key, customer) = try KeyDatabase(settings).change(settings) {
            try $0.rotateKey(
                of: $1, keepingOldThrough: lastDay, protectedDay: typed == nil ? today : nil)
        }
        var line = customer.json(on: KeyDatabase.today)
        line.add("key", key)
        if !settings.wantsJSON {
            Console.note(
                "The old key of \(customer.name) works through \(lastDay). The new one is not "
                    + "shown again:"
            )
        }
        Console.line(settings.wantsJSON ? line.text : key)
        return 0
    }
}

/// `bored api-key list`: shows the customers, their limits and their usage.
enum APIKeyListCommand: Command {
    static let specification = CommandSpecification(
        "api-key list", "show the customers of bored serve, their limits and their usage",
        options: [.init(.month, .value("MONTH"), "show the usage of this month, such as 2027-01")]
            + KeyDatabase.options)

    static func run(_ settings: Settings) throws -> Int32 {
        let today = KeyDatabase.today
        let month = try settings.billingMonth()
        let found = try KeyDatabase(settings).changeIfThere { store in
            (
                try store.currentUsage(on: today),
                try store.usage(in: CalendarDay.first...CalendarDay.last),
                try month.map { try store.usage(in: $0.days) }
            )
        }
        let (customers, totals, monthly) = found ?? ([], [:], nil)
        var rows = [
            [
                "name", "status", "quota", "requests", "tokens", "total requests", "total tokens",
                "last day", "models",
            ]
        ]
        for (customer, current) in customers {
            let usage = monthly.map { $0[customer.id] ?? StoredUsage() } ?? current
            let (terms, total) = (customer.terms, totals[customer.id] ?? StoredUsage())
            if settings.wantsJSON {
                var line = customer.json(on: today)
                line.add("current", usage.json)
                line.add("total", total.json)
                Console.line(line.text)
            }
            rows.append([
                customer.name, customer.status(on: today), terms.quotaText,
                "\(usage.requestCount)", "\(usage.tokenCount)", "\(total.requestCount)",
                "\(total.tokenCount)", terms.lastDayText, terms.modelsText,
            ])
        }
        guard !settings.wantsJSON else { return 0 }
        if customers.isEmpty {
            Console.note("There are no API keys. Create one with bored api-key add NAME.")
        } else {
            for row in columns(rows) { Console.line(row) }
        }
        return 0
    }
}

/// `bored api-key revoke`: invalidates a customer's API key.
enum APIKeyRevokeCommand: Command {
    static let specification = CommandSpecification(
        "api-key revoke", "revoke a customer's API key", operands: "NAME", operandCount: 1...1,
        options: KeyDatabase.options,
        notes: ["The key stops working without a restart. The customer's usage is kept."])

    static func run(_ settings: Settings) throws -> Int32 {
        let customer = try KeyDatabase(settings).change(settings) { try $0.revokeKey(of: $1) }
        Console.line(
            settings.wantsJSON
                ? customer.json(on: KeyDatabase.today).text
                : "Revoked the key of \(customer.name).")
        return 0
    }
}

/// The API key database that a `bored api-key` command works on: that of `--data`, or the installed
/// service's with `--service` or `sudo`.
private struct KeyDatabase {
    static let options: [OptionSpecification] = [
        .init(.service, .flag, "use the installed API server's keys (the default with sudo)"),
        .data, .config, .json,
    ]

    static var today: CalendarDay { CalendarDay(unixSeconds: SystemClock.wallSeconds()) }

    let target: TargetDirectory

    init(_ settings: Settings) throws {
        let isLeftOut = settings.isBesideService
        target = try TargetDirectory(
            settings, isForChanges: true, isOfService: isLeftOut && UserAccount.current.id == 0)
        guard isLeftOut, !target.isOfService else { return }
        Console.note(
            "(These keys apply only to a bored serve that you run yourself. For the installed API "
                + "server, use sudo.)")
    }

    func change<Value>(_ body: (CustomerStore) throws -> Value) throws -> Value {
        try target.change { try body(try CustomerStore(in: $0.path)) }
    }

    /// Runs `body` on the API key database, or returns nil without creating one if there has never
    /// been one. Throws if it is lost.
    func changeIfThere<Value>(_ body: (CustomerStore) throws -> Value) throws -> Value? {
        try target.change { directory in
            let fault = KeyFault(in: directory.path).map { "\($0.sentence) \($0.remedy)" }
            let store = try CustomerStore.existing(in: directory.path)
            if let fault {
                guard store != nil else { throw CommandError(fault) }
                Console.note("(\(fault))")
            }
            return try store.map(body)
        }
    }

    /// Runs `body` with the customer's name that is a command's operand.
    func change<Value>(_ settings: Settings, _ body: (CustomerStore, String) throws -> Value) throws
        -> Value
    {
        guard
            let value = try changeIfThere({
                try body($0, String(settings.operands[0].trimmingSpaces))
            })
        else {
            throw CommandError(
                "\(target.path) has no API keys. Give the server's --data or --service.")
        }
        return value
    }
}
