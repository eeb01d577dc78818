public import Identity
public import Primitives
public import Wire

/// A fleet's newest policy, and the earlier ones whose payment terms it has left out.
///
/// An administrator who has restored a backup, or who runs an older release, can sign a policy that
/// lacks some past rates, prices or gateways. The earlier policies supply them until a new policy
/// has them all.
public struct PolicyHistory: Hashable, Sendable {
    public private(set) var newest: SignedPolicy?
    /// The highest first.
    public private(set) var earlier: [SignedPolicy] = []
    /// The payment terms of all these policies together.
    public private(set) var terms: PaymentTerms?

    public init() {}

    /// The newest policy, followed by the earlier ones.
    public var all: [SignedPolicy] { (newest.map { [$0] } ?? []) + earlier }

    /// Takes in a policy whose signature is valid. Returns whether that changed anything.
    ///
    /// - Parameter revoked: Administrators whose policies don't outlast a newer one.
    @discardableResult
    public mutating func add(_ policy: SignedPolicy, revoked: Set<NodeID>) -> Bool {
        let before = self
        let all = Set(self.all + [policy]).sorted {
            PolicyVersion(of: $0) > PolicyVersion(of: $1)
        }
        (newest, earlier, terms) = (all[0], [], all[0].paymentTerms)
        for old in all.dropFirst() where earlier.count < Limits.earlierPolicyCount {
            guard let own = old.paymentTerms, case let merged = terms?.merging(own) ?? own,
                merged != terms, merged.isWithinLimits,
                !old.isSigned(byOneOf: revoked)
            else { continue }
            terms = merged
            earlier.append(old)
        }
        return self != before
    }
}

extension SignedPolicy {
    public init(sequence: UInt64, terms: PaymentTerms?, rollout: Rollout, fleet: any FleetSigner) {
        var writer = ByteWriter()
        writer.write(rollout.encoded)
        terms?.details?.write(to: &writer)
        terms?.details?.writeBatchPrices(to: &writer)
        var payment = terms
        payment?.details = nil
        self.init(sequence: sequence, payment: payment, rules: writer.bytes, fleet: fleet)
    }

    public func isSigned(byOneOf administrators: Set<NodeID>) -> Bool {
        signature.delegation.map { administrators.contains($0.id) } ?? false
    }

    public var rendezvousSecret: RendezvousSecret? {
        (try? Rollout(decoding: rules))?.rendezvousSecret.map {
            RendezvousSecret($0, policySequence: sequence)
        }
    }

    /// The policy's payment terms with their details, which follow the rollout's fields.
    public var paymentTerms: PaymentTerms? {
        var (terms, reader) = (payment, ByteReader(rules.dropFirst()))
        for _ in 0..<2 where (try? reader.readBlob(limit: rules.count)) == nil { return terms }
        terms?.details = try? PaymentDetails(from: &reader)
        try? terms?.details?.readBatchPrices(from: &reader)
        return terms
    }
}

extension PaymentTerms {
    var isWithinLimits: Bool {
        let own = details ?? PaymentDetails()
        return max(rates.count, own.priceLists.count, own.corrections.count) <= Self.rateCountLimit
            && max(gateways.count, own.thefts.count, own.names.count) <= Self.gatewayCountLimit
    }

    /// Ends each stolen gateway's entries before the day of the theft.
    mutating func voidThefts() {
        for theft in details?.thefts ?? [] {
            gateways = gateways.compactMap { gateway in
                guard gateway.member == theft.member, gateway.days.overlaps(theft.days) else {
                    return gateway
                }
                let (first, end) = (gateway.days.lowerBound, theft.days.lowerBound)
                return first < end ? Gateway(member: gateway.member, days: first...end + -1) : nil
            }
        }
    }

    /// Adds the entries of an earlier policy's terms that these lack.
    fileprivate func merging(_ old: PaymentTerms) -> PaymentTerms {
        guard currency == old.currency else { return self }
        var all = self
        let corrections = (old.details?.corrections ?? []).filter {
            details?.corrections.contains($0) != true
        }
        // From a correction on that this signer has missed, the earlier policy knows better.
        let corrected = corrections.map(\.replaced.from).min() ?? .last
        func merged<Entry>(_ own: [Entry], _ others: [Entry], day: (Entry) -> CalendarDay)
            -> [Entry]
        {
            let pairs = (own + others).map { (day($0), $0) }
            return Dictionary(pairs) { day($0) < corrected ? $0 : $1 }.values.sorted {
                day($0) < day($1)
            }
        }
        // Older releases delete entries on purpose, but never the first rate.
        let lacksStart = old.rates.first?.from ?? .last < rates.first?.from ?? .last
        if old.details != nil && details != nil || lacksStart {
            all.rates = merged(rates, old.rates, day: \.from)
            all.gateways += old.gateways.filter { entry in
                !gateways.contains {
                    $0.member == entry.member && $0.days.lowerBound == entry.days.lowerBound
                }
            }
        }
        if let others = old.details, others != PaymentDetails() {
            var own = details ?? PaymentDetails()
            own.thefts += others.thefts.filter { !isVoid($0.member, on: $0.days.lowerBound) }
            own.names.merge(others.names) { newer, _ in newer }
            own.priceLists = merged(own.priceLists, others.priceLists, day: \.from)
            own.corrections += corrections
            all.details = own
        }
        all.voidThefts()
        return all
    }
}
