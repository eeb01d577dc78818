import JSON
import Platform
import Policies
import Presence
import Primitives
import Store
import TextInput
import Wire

/// The checked contents of the JSON file that `bored fleet apply` turns into a fleet's policy.
public struct PolicyFile {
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
            "currency", "price", "payout", "gateways", "only_gateways", "stolen",
        ])
        let currency = try field.required("currency")
        guard let code = currency.text?.uppercased(), code.isPlain,
            (1...8).contains(code.utf8.count)
        else { throw currency.expected("a code of at most eight bytes, such as \"EUR\"") }
        var plan = PaymentPlan(
            currency: code, price: try field.required("price").micros(),
            payout: try field.required("payout").micros(), gateways: [])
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
                throw only.fault("would make the nodes refuse everyone. Add a gateway.")
            }
            plan.servesOnlyGateways = isSet
        }
        payment = plan
    }

    /// Continues a fleet's payment terms as a policy file says. A file without `payment` ends the
    /// days of all gateways, and keeps the history that statements need.
    func terms(after old: PaymentTerms?, in roster: Roster, at seconds: UInt64) throws
        -> PaymentTerms?
    {
        guard var plan = payment ?? PaymentPlan(latestOf: old) else { return nil }
        plan.servesOnlyGateways = payment?.servesOnlyGateways ?? false
        plan.gateways = try gateways.flatMap { field in
            try Self.members(
                meantBy: field, in: roster, known: old?.gateways.map(\.member) ?? [], at: seconds)
        }
        for (field, since) in stolen {
            let word = field.text?.lowercased() ?? ""
            let ids = Set(roster.members(named: word).map(\.id))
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
            return try plan.applied(to: old, on: CalendarDay(unixSeconds: seconds))
        } catch {
            throw FleetError.paymentConflict(error)
        }
    }

    /// The member IDs under which the gateway that a policy file names can sign vouchers. A member
    /// that was invited and later renewed has two.
    ///
    /// - Parameter known: The gateways of the current policy, which a restored roster may lack.
    private static func members(
        meantBy field: PolicyField, in roster: Roster, known: [NodeID], at now: UInt64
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
        if found.isEmpty, let id = known.first(where: { $0.description == word }) { return [id] }
        let shown = ControlCharacters.escaped(field.text ?? "")
        guard !found.isEmpty else {
            let advice = nearest(to: word, among: roster.members.map { $0.name.lowercased() })
            throw field.fault(
                "names '\(shown)', which is not a member. "
                    + (advice.map { "Did you mean '\($0)'?" } ?? "See bored fleet list."))
        }
        guard found.contains(where: { !$0.isRevoked }) else {
            throw field.fault("names '\(shown)', which was revoked. Remove it.")
        }
        // A name can be used again once its member has expired.
        let current = found.filter { !$0.isRevoked && $0.until > now }
        return (current.isEmpty ? found.filter { !$0.isRevoked }.suffix(1) : current).map(\.id)
    }
}
