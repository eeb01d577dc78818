import Customers
import Platform
import Primitives
import Store
import Wire

/// The limits of an API key, as the options of `bored api-key add` and `set` give them.
struct KeyTerms {
    static let options: [OptionSpecification] = [
        .init(
            .tokens, .value("N"), "quota of prompt and response tokens per period",
            variable: "key-tokens"),
        .init(.requests, .value("N"), "quota of requests per period", variable: "key-requests"),
        .init(
            .per, .value("PERIOD"), "period of the quotas in UTC: day or month", standard: "month",
            variable: "key-per"),
        .init(
            .concurrent, .value("N"), "most requests that are open at once",
            variable: "key-concurrent"),
        .init(.rate, .value("N"), "most requests in a minute", variable: "key-rate"),
        .init(
            .until, .value("DAY"), "last day on which the key works, such as 2027-01-31",
            variable: "key-until"),
        .init(
            .model, .list("NAME"), "allow only this model, given by name or digest",
            variable: "key-models"),
    ]

    private(set) var terms = StoredCustomer.Terms()

    init(_ settings: Settings) throws {
        func limit(_ name: OptionName, in range: ClosedRange<Int>) throws -> Int? {
            Self.isNone(settings.string(name)) ? nil : try settings.integer(name, in: range)
        }
        terms.tokenLimit = try limit(.tokens, in: 0...1_000_000_000_000_000)
        terms.requestLimit = try limit(.requests, in: 0...1_000_000_000_000_000)
        terms.concurrentLimit = try limit(.concurrent, in: 1...1_000_000)
        terms.rateLimit = try limit(.rate, in: 1...1_000_000)
        let period = (settings.string(.per) ?? "").trimmingSpaces.lowercased()
        guard period == "day" || period == "month" else {
            throw UsageError("--per takes day or month, not '\(period)'.")
        }
        terms.isDaily = period == "day"
        terms.lastDay = Self.isNone(settings.string(.until)) ? nil : try Self.lastDay(settings)
        // In a configuration file, `model` is the default model of other commands.
        let isChosen =
            settings.typedNames.contains(.model)
            || environmentValue("BORED_KEY_MODELS")?.isEmpty == false
        let typed = (isChosen ? settings.list(.model) : []).flatMap {
            $0.split(separator: ",", omittingEmptySubsequences: false).map {
                String($0.trimmingSpaces)
            }
        }
        for model in typed == ["all"] ? [] : typed {
            guard !model.isEmpty, model.isPlain else {
                throw UsageError("--model takes a name or digest that bored model list shows.")
            }
            if ModelName.find(model, among: terms.models) == nil { terms.models.append(model) }
        }
        guard terms.models.count <= Limits.keyModelCount else {
            throw UsageError("A key can name at most \(Limits.keyModelCount) models.")
        }
    }

    private static func isNone(_ text: String?) -> Bool {
        text?.trimmingSpaces.lowercased() == "none"
    }

    static func lastDay(_ settings: Settings) throws -> CalendarDay? {
        guard let text = settings.string(.until) else { return nil }
        guard let seconds = UTCTime.seconds(ofDate: text.trimmingSpaces) else {
            throw UsageError("--until takes a date such as 2027-01-31, not '\(text)'.")
        }
        return CalendarDay(unixSeconds: seconds)
    }

    /// Copies the limits whose options have these names.
    func apply(_ names: Set<OptionName>, to old: inout StoredCustomer.Terms) {
        if names.contains(.tokens) { old.tokenLimit = terms.tokenLimit }
        if names.contains(.requests) { old.requestLimit = terms.requestLimit }
        if names.contains(.per) { old.isDaily = terms.isDaily }
        if names.contains(.concurrent) { old.concurrentLimit = terms.concurrentLimit }
        if names.contains(.rate) { old.rateLimit = terms.rateLimit }
        if names.contains(.until) { old.lastDay = terms.lastDay }
        if names.contains(.model) { old.models = terms.models }
    }

    /// Warns of likely typos. A gateway has a model only after the first request for it.
    func noteUnknownModels(in target: TargetDirectory) {
        guard !terms.models.isEmpty, let stored = try? target.models() else { return }
        for name in terms.models
        where ModelName.find(name, among: stored.map(\.manifest.name) + [EmbeddedModel.name]) == nil
            && !stored.contains(where: {
                $0.manifest.digest.description.hasPrefix(ModelName.folded(name))
            })
        {
            Console.note(
                "(This server has not used a model named '\(name)' yet. Check its spelling.)")
        }
    }
}
