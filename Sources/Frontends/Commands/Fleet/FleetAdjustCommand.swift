import FleetAdministration
import JSON
import Platform
import Primitives
import Statements
import Store
import Wire

/// `bored fleet adjust`: corrects a customer's invoice or a member's payout on the next statement.
enum FleetAdjustCommand: Command {
    static let specification = CommandSpecification(
        "fleet adjust", "correct an invoice or a payout on the next statement", operands: "NAME",
        operandCount: 1...1,
        options: [
            .init(
                .credit, .value("AMOUNT"), "lower a customer's invoice, or raise a member's payout"
            ),
            .init(
                .charge, .value("AMOUNT"), "raise a customer's invoice, or lower a member's payout"
            ),
            .init(.reason, .value("TEXT"), "what the customer or owner reads"),
            .init(.release, .flag, "pay what is held of a convicted member's pay"),
            .init(.forfeit, .flag, "keep what is held of it, and its pay for today"), .data,
            .config,
            .json,
        ],
        notes: [
            "NAME is a name or an ID from invoices.csv, payouts.csv or owners.csv. Write "
                + "owner:NAME if a customer or member has an owner's name. To undo an adjustment, "
                + "enter its opposite."
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        let actions = [OptionName.credit, .charge, .release, .forfeit].filter(settings.isSet)
        guard actions.count == 1 else {
            throw UsageError(
                "bored fleet adjust needs either --credit or --charge, or else "
                    + "--release or --forfeit."
            )
        }
        guard actions[0] != .release, actions[0] != .forfeit else { return try decide(settings) }
        let (credit, charge) = (settings.string(.credit), settings.string(.charge))
        let typed = credit ?? charge ?? ""
        guard let micros = Figures.micros(of: String(typed.trimmingSpaces)),
            (1...PaymentTerms.priceLimit).contains(micros)
        else { throw UsageError("Give a positive amount such as 12.50, not '\(typed)'.") }
        let reason = String((settings.string(.reason) ?? "").trimmingSpaces)
        guard reason.isPlain, (1...Adjustment.reasonByteCountLimit).contains(reason.utf8.count)
        else {
            throw UsageError(
                "--reason takes one line of 1 to \(Adjustment.reasonByteCountLimit) bytes.")
        }
        let word = String(settings.operands[0].trimmingSpaces)
        try FleetKeyDirectory(settings).use { directory in
            let roster = try directory.currentRoster(at: WallTime.now().seconds)
            let books = try directory.books(of: roster)
            let party =
                try party(word.lowercased(), among: try books.customerNames(), roster)
                ?? owner(word.lowercased(), in: books, directory)
            let isCustomer = if case .customer = party { true } else { false }
            let change = isCustomer == (credit == nil) ? Int64(micros) : -Int64(micros)
            let id = SystemEntropy.bytes(8).reduce(0) { $0 << 8 | UInt64($1) }
            try books.add(Adjustment(id: id, party: party, micros: change, reason: reason))
            var line = JSONLine()
            let payee = if case .owner = party { "owner" } else { "member" }
            line.add("party", isCustomer ? "customer" : payee)
            line.add("amount", raw: Figures.money(Int128(change)))
            let sentence =
                "The next statement \(change > 0 ? "raises" : "lowers") the "
                + "\(isCustomer ? "invoice" : "payout") of \(word) by "
                + "\(Money.text(ofRate: micros)) \(books.terms.currency)."
            Console.line(settings.wantsJSON ? line.text : sentence)
        }
        return 0
    }

    /// Ends the hold on a convicted member's pay.
    private static func decide(_ settings: Settings) throws -> Int32 {
        guard !settings.isSet(.reason) else {
            throw UsageError("--reason goes with --credit or --charge.")
        }
        let (word, releases) = (
            String(settings.operands[0].trimmingSpaces), settings.flag(.release)
        )
        try FleetKeyDirectory(settings).use { directory in
            let now = WallTime.now().seconds
            let roster = try directory.currentRoster(at: now)
            let (books, all) = (
                try directory.books(of: roster), try directory.heldMembers(of: roster)
            )
            let meant = (try? roster.ids(meantBy: word.lowercased(), at: now)) ?? []
            let held = all.filter {
                meant.contains($0) || word.count >= 8 && $0.description.hasPrefix(word.lowercased())
            }
            guard !held.isEmpty else {
                throw CommandError("No pay of '\(word)' is held. bored fleet status says whose is.")
            }
            let micros = try held.reduce(0) {
                try $0 + books.decide(on: $1, releases: releases, at: now)
            }
            var line = JSONLine()
            line.add("party", "member")
            line.add("amount", raw: Figures.money(releases ? Int128(micros) : 0))
            let earlier =
                micros == 0
                ? ""
                : ", including \(Money.text(ofRate: UInt64(micros))) \(books.terms.currency) "
                    + "from closed months"
            let sentence =
                releases
                ? "The next statement pays \(word) in full\(earlier)."
                : "\(word) is not paid for its work up to today\(earlier)."
            Console.line(settings.wantsJSON ? line.text : sentence)
        }
        return 0
    }

    private static func party(
        _ word: String, among customers: [CustomerID: String], _ roster: Roster
    ) throws -> Adjustment.Party? {
        var found = customers.filter { $1.lowercased() == word || $0.description == word }.keys.map(
            Adjustment.Party.customer)
        if let ids = try? roster.ids(meantBy: word, at: WallTime.now().seconds) {
            // A renewed member is paid under its latest ID.
            let known = roster.members.map(\.id).filter(ids.contains)
            if let id = known.first(where: { $0.description.hasPrefix(word) && word.count >= 8 })
                ?? known.last
            {
                found.append(.member(id))
            }
        }
        guard found.count <= 1 else {
            throw CommandError(
                "Several customers or members are named '\(word)'. Give the ID from "
                    + "invoices.csv or payouts.csv.")
        }
        return found.first
    }

    private static func owner(_ word: String, in books: FleetBooks, _ directory: DataDirectory)
        throws -> Adjustment.Party
    {
        func find(in names: Set<String>) -> String? {
            names.filter { [$0.lowercased(), "owner:" + $0.lowercased()].contains(word) }.min()
        }
        guard
            let name = try find(in: directory.owners(of: []).names) ?? find(in: books.ownerNames())
        else {
            throw CommandError(
                "No customer, member or owner is named '\(word)'. The books know a customer once "
                    + "its gateway's export is imported.")
        }
        return .owner(name)
    }
}
