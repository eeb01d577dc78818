import Customers
import JSON
import Platform
import Primitives
import Store

/// `bored api-key add`: creates a customer's API key and shows it once.
enum APIKeyAddCommand: Command {
    static let specification = CommandSpecification(
        "api-key add", "create an API key for a customer of bored serve", operands: "NAME",
        operandCount: 1...1,
        options: [
            .init(
                "tokens", .value("N"), "quota of prompt and response tokens per period",
                variable: "key-tokens"),
            .init(
                "requests", .value("N"), "quota of requests per period", variable: "key-requests"),
            .init(
                "per", .value("PERIOD"), "period of the quotas in UTC: day or month",
                standard: "month", variable: "key-per"),
            .init(
                "until", .value("DAY"), "last day on which the key works, such as 2027-01-31",
                variable: "key-until"),
            .init(
                "model", .list("NAME"), "allow only this model, given by name or digest",
                variable: "key-models"),
        ] + KeyDatabase.options,
        notes: [
            "The key is shown only once, and works without a restart. From then on, the server",
            "refuses requests without a key. To replace a key, revoke it and add the name again:",
            "the customer keeps its usage.",
            "example: bored api-key add acme --tokens 5000000 --per month",
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        let (name, terms) = (try name(settings.operands[0]), try terms(settings))
        let today = KeyDatabase.today
        let (key, customer) = try KeyDatabase(settings).change {
            try $0.addKey(for: name, terms: terms, on: today)
        }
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
            "Added a key for \(customer.name) (quota: \(terms.quotaText); last day: "
                + "\(terms.lastDayText); models: \(terms.modelsText)). It is not shown again:")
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
        guard name.lowercased() != "owner" else {
            throw UsageError("The name 'owner' stands for your own requests. Choose another.")
        }
        return name
    }

    private static func terms(_ settings: Settings) throws -> StoredCustomer.Terms {
        var terms = StoredCustomer.Terms()
        terms.tokenLimit = try settings.integer("tokens", in: 0...1_000_000_000_000_000)
        terms.requestLimit = try settings.integer("requests", in: 0...1_000_000_000_000_000)
        let period = (settings.string("per") ?? "").trimmingSpaces.lowercased()
        guard period == "day" || period == "month" else {
            throw UsageError("--per takes day or month, not '\(period)'.")
        }
        terms.isDaily = period == "day"
        if let text = settings.string("until") {
            guard let seconds = UTCTime.seconds(ofDate: text.trimmingSpaces) else {
                throw UsageError("--until takes a date such as 2027-01-31, not '\(text)'.")
            }
            terms.lastDay = CalendarDay(unixSeconds: seconds)
        }
        // In a configuration file, `model` is the default model of other commands.
        let isChosen =
            settings.typedNames.contains("model")
            || environmentValue("BORED_KEY_MODELS")?.isEmpty == false
        for typed in isChosen ? settings.list("model") : [] {
            let model = String(typed.trimmingSpaces)
            guard !model.isEmpty, model.isPlain else {
                throw UsageError("--model takes a name or digest that bored model list shows.")
            }
            if ModelName.find(model, among: terms.models) == nil { terms.models.append(model) }
        }
        guard terms.models.count <= Limits.keyModelCount else {
            throw UsageError("A key can name at most \(Limits.keyModelCount) models.")
        }
        return terms
    }
}

/// `bored api-key list`: shows the customers, their limits and their usage.
enum APIKeyListCommand: Command {
    static let specification = CommandSpecification(
        "api-key list", "show the customers of bored serve, their limits and their usage",
        options: KeyDatabase.options)

    static func run(_ settings: Settings) throws -> Int32 {
        let today = KeyDatabase.today
        let found = try KeyDatabase(settings).changeIfThere {
            (try $0.currentUsage(on: today), try $0.usage(in: CalendarDay.first...CalendarDay.last))
        }
        let (customers, totals) = found ?? ([], [:])
        var rows = [
            [
                "name", "status", "quota", "requests", "tokens", "total requests", "total tokens",
                "last day", "models",
            ]
        ]
        for (customer, usage) in customers {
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
        let name = String(settings.operands[0].trimmingSpaces)
        let database = try KeyDatabase(settings)
        guard let customer = try database.changeIfThere({ try $0.revokeKey(of: name) }) else {
            throw CommandError(
                "\(database.target.path) has no API keys. Give the server's --data or --service.")
        }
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
        .init("service", .flag, "use the installed API server's keys (the default with sudo)"),
        .data, .config, .json,
    ]

    static var today: CalendarDay { CalendarDay(unixSeconds: SystemClock.wallSeconds()) }

    let target: TargetDirectory

    init(_ settings: Settings) throws {
        let isLeftOut = ServiceMembership.isLeftOut(by: settings)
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

    /// Runs `body` on the API key database, or returns nil without creating one if there is none.
    func changeIfThere<Value>(_ body: (CustomerStore) throws -> Value) throws -> Value? {
        try target.change { directory in
            guard Files.stamp(CustomerStore.path(in: directory.path)) != nil else { return nil }
            return try body(try CustomerStore(in: directory.path))
        }
    }
}
