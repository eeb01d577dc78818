import JSON
import Platform
import Policies
import Presence
public import Primitives
import Store
import TextInput
import Wire

/// The checked contents of the JSON file that `bored fleet apply` turns into a fleet's policy.
public struct PolicyFile {
    /// See `PaymentPlan.replacesPastChanges`.
    public var replacesPastChanges = false
    private(set) var rules = NodeRules()
    private(set) var percent = 100
    /// What a policy file says about payment, without its gateways, which need the fleet's roster.
    private var payment: PaymentPlan?
    private var gateways: [PolicyField] = []
    private var stolen: [(gateway: PolicyField, since: CalendarDay)] = []

    /// Parses and checks a policy file.
    ///
    /// - Parameters:
    ///   - name: What errors call the file.
    ///   - now: The time in Unix seconds.
    public init(_ bytes: [UInt8], named name: String, at now: UInt64) throws {
        let root = PolicyField(value: try TextDecoding.json(bytes, of: name), file: name)
        guard (try? JSONValue(parsing: bytes, refusesRepeatedNames: true)) != nil else {
            throw root.fault("has the same key twice in one object. Remove one of them.")
        }
        try root.requireKeys(
            among: ["models", "hours", "limits", "rollout", "payment"],
            hints: [
                "memory": "limits.memory", "threads": "limits.threads", "percent": "rollout",
                "daily_data": "limits.daily_data", "rates": "payment", "price": "payment.price",
                "gateways": "payment.gateways",
            ])
        for model in try root["models"]?.elements(limit: Limits.modelsPerNode) ?? [] {
            try readModel(model)
        }
        rules.hours = try (root["hours"]?.elements(limit: Limits.policyPeriodCount) ?? []).map {
            guard let hours = $0.text.flatMap({ Hours($0.filter { $0 != " " }) }) else {
                throw $0.expected("a period such as \"22:00-07:00\"")
            }
            return NodeRules.Period(start: hours.start, end: hours.end)
        }
        if let limits = root["limits"] { try readLimits(limits) }
        percent = try root["rollout"]?.integer(in: 0...100) ?? 100
        if let payment = root["payment"] { try readPayment(payment, at: now) }
    }

    public var models: [Digest] { rules.models.map(\.digest) }
    public var hasPayment: Bool { payment != nil }

    private mutating func readModel(_ model: PolicyField) throws {
        let isBare = model.text != nil
        if !isBare {
            try model.requireKeys(
                among: ["digest", "replicas"], hints: ["name": "digest", "model": "digest"])
        }
        let field = isBare ? model : try model.required("digest")
        guard let raw = field.text.flatMap({ Bytes32(hexadecimal: $0.lowercased()) }) else {
            throw field.expected("a model's 64-digit digest from bored model list --json")
        }
        guard !rules.models.contains(where: { $0.digest.raw == raw }) else {
            throw field.fault("repeats an earlier model. Remove one of them.")
        }
        let count = try model["replicas"]?.integer(in: 1...Limits.policyReplicaCount)
        rules.models.append(NodeRules.Model(Digest(raw), replicaCount: count))
    }

    private mutating func readLimits(_ limits: PolicyField) throws {
        try limits.requireKeys(
            among: ["memory", "threads", "daily_data"],
            hints: ["daily_traffic": "daily_data", "traffic": "daily_data", "ram": "memory"])
        rules.memoryByteLimit = try limits["memory"]?.byteCount()
        rules.threadLimit = try limits["threads"]?.integer(in: 1...Limits.poolThreadCount)
        rules.dailyByteLimit = try limits["daily_data"]?.byteCount()
    }

    private mutating func readPayment(_ field: PolicyField, at now: UInt64) throws {
        try field.requireKeys(among: [
            "currency", "price", "prices", "payout", "gateways", "only_gateways", "stolen",
        ])
        let currency = try field.required("currency")
        guard let code = currency.text?.uppercased(), code.isPlain,
            (1...8).contains(code.utf8.count)
        else { throw currency.expected("a code of at most eight bytes, such as \"EUR\"") }
        let (prices, payout) = (try field["prices"].map(Self.prices), try field.required("payout"))
        guard prices == nil || field["price"] == nil else {
            throw field.fault("has both price, for units, and prices, for tokens. Remove one.")
        }
        var plan = PaymentPlan(
            currency: code, price: try (prices == nil ? field.required("price") : payout).micros(),
            payout: try payout.micros(), gateways: [])
        plan.prices = prices ?? []
        guard plan.payout <= plan.price else {
            throw field.fault("has a payout above its price. Raise the price or lower the payout.")
        }
        gateways = try field.required("gateways").elements(limit: PaymentTerms.gatewayCountLimit)
        stolen = try (field["stolen"]?.elements(limit: PaymentTerms.gatewayCountLimit) ?? []).map {
            try $0.requireKeys(among: ["gateway", "since"])
            let since = try $0.required("since")
            guard let day = since.text.flatMap({ CalendarDay($0) }),
                day <= CalendarDay(unixSeconds: now)
            else { throw since.expected("a date up to today, such as \"2027-01-10\"") }
            return (try $0.required("gateway"), day)
        }
        if let only = field["only_gateways"] {
            guard let isSet = only.value.bool else { throw only.expected("true or false") }
            guard !isSet || !gateways.isEmpty else {
                throw only.fault(
                    "would make the nodes refuse everyone. Add a gateway, or remove this key.")
            }
            plan.servesOnlyGateways = isSet
        }
        payment = plan
    }

    private static func prices(_ field: PolicyField) throws -> [PaymentDetails.Price] {
        let limit = PaymentDetails.pricedModelCountLimit
        guard let models = field.value.object?.keys, (1...limit).contains(models.count) else {
            throw field.expected("an object with the prices of 1 to \(limit) models, by name")
        }
        return try models.sorted().map { name in
            let (own, model) = (try field.required(name), String(name.trimmingSpaces))
            guard model.isPlain, (1...PaymentDetails.nameByteCountLimit).contains(model.utf8.count),
                Bytes32(hexadecimal: model) == nil
            else { throw own.fault("must be a model's name, or \"*\" for all other models.") }
            let all = try amounts(in: own, beside: ["batch"])
            var price = PaymentDetails.Price(
                model: model, input: all[0], cachedInput: all[1], output: all[2])
            if let batch = own["batch"] {
                price.batchAmounts = try amounts(in: batch, beside: [], cachedLimit: all[1])
            }
            return price
        }
    }

    /// The prices of input, cached input and output.
    ///
    /// - Parameter cachedLimit: The most that cached input costs if it has no price of its own.
    private static func amounts(
        in field: PolicyField, beside others: [String], cachedLimit: UInt64 = .max
    )
        throws -> [UInt64]
    {
        try field.requireKeys(
            among: ["input", "cached_input", "output"] + others,
            hints: ["prompt": "input", "cached": "cached_input", "completion": "output"])
        let input = try field.required("input").micros()
        return [
            input, try field["cached_input"]?.micros() ?? min(input, cachedLimit),
            try field.required("output").micros(),
        ]
    }

    /// Continues a fleet's payment terms as a policy file says.
    func terms(after old: PaymentTerms?, in roster: Roster, at seconds: UInt64, since: CalendarDay?)
        throws -> PaymentTerms?
    {
        guard var plan = payment else { return old }
        plan.replacesPastChanges = replacesPastChanges
        plan.gateways = try gateways.flatMap { field in
            try Self.members(meantBy: field, in: roster, known: old, at: seconds)
        }
        for member in roster.members
        where plan.gateways.contains(member.id) && member.name.isPlain
            && (1...PaymentDetails.nameByteCountLimit).contains(member.name.utf8.count)
        {
            plan.gatewayNames[member.id] = member.name
        }
        for (field, since) in stolen {
            let word = field.text?.lowercased() ?? ""
            let ids = Set(
                roster.members(named: word).map(\.id) + (old?.gateways(named: word) ?? []))
            let meant = (old?.gateways ?? []).map(\.member).filter {
                ids.contains($0) || word.count >= 8 && $0.description.hasPrefix(word)
            }
            guard !meant.isEmpty || !ids.isEmpty else {
                throw field.fault("must be the name or ID of a gateway. See bored fleet list.")
            }
            guard !meant.contains(where: plan.gateways.contains) else {
                throw field.fault("is still among the gateways. Remove it there, or use its ID.")
            }
            plan.stolen += meant.map { PaymentTerms.Gateway(member: $0, days: since ... .last) }
        }
        do throws(PaymentPlan.Conflict) {
            return try plan.applied(to: old, on: CalendarDay(unixSeconds: seconds), since: since)
        } catch {
            throw FleetError.paymentConflict(error)
        }
    }

    /// The member IDs under which the gateway that a policy file names can sign vouchers. A member
    /// that was invited and later renewed has two.
    ///
    /// - Parameter known: The current terms, whose gateways a restored roster or another
    ///   administrator's may lack.
    private static func members(
        meantBy field: PolicyField, in roster: Roster, known: PaymentTerms?, at now: UInt64
    )
        throws -> [NodeID]
    {
        guard let word = field.text?.lowercased() else {
            throw field.expected("a member's name or ID")
        }
        var found = roster.members(named: word)
        if found.isEmpty, word.count >= 8 {
            let ids = Set(roster.members.flatMap(\.ids).filter { $0.description.hasPrefix(word) })
            guard ids.count <= 1 else { throw field.fault("matches several IDs. Use more digits.") }
            found = roster.members.filter { !ids.isDisjoint(with: $0.ids) }
        }
        if found.isEmpty, let known {
            let (named, lasting) = (
                known.gateways(named: word), PaymentPlan(latestOf: known)?.gateways
            )
            let current = named.filter { lasting?.contains($0) == true }
            if !named.isEmpty { return current.isEmpty ? named : current }
        }
        let shown = ControlCharacters.escaped(field.text ?? "")
        guard !found.isEmpty else {
            // Only a revoked administrator may have known a gateway whose work is still unpaid.
            if let bytes = Bytes32(hexadecimal: word) { return [NodeID(bytes)] }
            let advice = nearest(to: word, among: roster.members.map { $0.name.lowercased() })
            throw field.fault(
                "names '\(shown)', which is not a member. "
                    + (advice.map { "Did you mean '\($0)'?" }
                        ?? "See bored fleet list, or give a former gateway's full ID."))
        }
        guard found.contains(where: { !$0.isRevoked }) else {
            throw field.fault("names '\(shown)', which was revoked. Remove it.")
        }
        // A name can be used again once its member has expired.
        let current = found.filter { !$0.isRevoked && $0.until > now }
        return (current.isEmpty ? found.filter { !$0.isRevoked }.suffix(1) : current).map(\.id)
    }
}

extension PaymentTerms {
    /// The gateways, past or present, that have a name in lowercase, or this ID.
    fileprivate func gateways(named word: String) -> [NodeID] {
        Set(gateways.map(\.member)).filter {
            $0.description == word || details?.names[$0]?.lowercased() == word
        }.sorted()
    }
}
