import Foundation
import Identity
import Ledger
import Platform
import Primitives
import Statements
import Testing
import Wire

/// A fleet's administrator with a temporary data directory, and a gateway that signs vouchers.
final class Office {
    static let keys = NodeKeys(onlySigningWith: bytes32(1))
    static let gateway = NodeKeys(onlySigningWith: bytes32(2))
    static let fleet = Fleet(key: keys.signingKey)
    /// January 1, 2027.
    static let newYear = CalendarDay(number: 20_819)
    static let january = BillingMonth(containing: newYear)

    var terms = PaymentTerms(
        currency: "EUR", rates: [.init(from: .first, price: 3_000_000, payout: 2_000_000)],
        gateways: [.init(member: gateway.id)])
    var memberNames: [NodeID: String] = [:]
    var owners = Ownership()
    /// The time of each convicted member's latest conviction.
    var convicted: [NodeID: UInt64] = [:]
    var today = newYear + 400
    var outputName = "output"
    private let place: TemporaryDirectory
    private var fileCount = 0

    init() throws { place = try TemporaryDirectory(prefix: "bored-tests") }

    var path: String { place.path }
    var output: String { path + "/" + outputName }
    var books: FleetBooks {
        get throws { try FleetBooks(in: path, fleet: Self.fleet, terms: terms) }
    }

    static func bytes32(_ byte: Int) -> Bytes32 {
        Bytes32([UInt8](repeating: UInt8(byte), count: 32))
    }

    static func member(_ number: Int) -> NodeID { NodeID(bytes32(number)) }

    /// Signs a voucher. `day` counts from January 1, 2027.
    static func voucher(
        _ milliunits: UInt64, to payee: Int = 4, day: Int = 0, customer: UInt64 = 1,
        serial: UInt64 = 9, by payer: NodeKeys = gateway, in fleet: Fleet = fleet
    ) -> Voucher {
        let tab = Voucher.Tab(
            serial: serial, payee: member(payee), stage: member(5), day: newYear + day,
            customer: CustomerID(rawValue: customer))
        return Voucher(
            tab, milliunits: milliunits, swarm: SwarmKey(name: fleet.swarmName), payer: payer)
    }

    /// Writes an export file, and returns its path.
    func export(
        _ vouchers: [Voucher], names: [CustomerName] = [], usage: [UsagePage] = [],
        of fleet: Fleet = fleet
    ) throws
        -> String
    {
        fileCount += 1
        var pages = [vouchers]
        let file = path + "/export\(fileCount)"
        try ExportFile.write(to: file, fleet: fleet, customers: names, usage: usage) {
            pages.popLast()
        }
        return file
    }

    @discardableResult
    func add(_ vouchers: [Voucher], names: [CustomerName] = []) throws -> ImportCounts {
        try books.importFiles([export(vouchers, names: names)], on: .last).counts
    }

    /// Adds vouchers to the ledger in the same directory, which stands for a member's.
    func book(_ vouchers: [Voucher]) throws {
        var bookings = Bookings()
        bookings.vouchers = vouchers
        try Ledger(in: path).book(bookings, on: Self.newYear)
    }

    @discardableResult
    func bill(_ month: BillingMonth = january, closes: Bool = true) throws -> StatementTotals {
        var style = StatementStyle(names: memberNames, owners: owners)
        style.convicted = convicted
        return try books.writeStatements(
            for: month, closes: closes, to: output, signer: Self.keys, style: style, on: today)
    }

    /// Sets a member's owner. `day` counts from January 1, 2027.
    func give(_ number: Int, to owner: String?, onDay day: Int = 0) {
        owners.assign([Self.member(number)], to: owner, on: Self.newYear + day)
    }

    func statementPath(_ number: Int = 4) -> String {
        "\(output)/statements/\(Self.member(number)).statement"
    }

    /// The contents of the files in the output directory by relative path, without other months'.
    func files() throws -> [String: [UInt8]] {
        let names = try FileManager.default.subpathsOfDirectory(atPath: output)
            .filter { BillingMonth(String($0.prefix(7))) == nil }
        return Dictionary(
            uniqueKeysWithValues: names.map { ($0, (try? FileBytes.read(output + "/" + $0)) ?? []) }
        )
    }

    /// The cells of a CSV file in the output directory, without its header.
    func table(_ name: String) throws -> [[String]] {
        let bytes = try FileBytes.read(output + "/" + name)
        try #require(bytes.starts(with: [0xEF, 0xBB, 0xBF]))
        var (rows, cells, cell) = ([[String]](), [String](), [UInt8]())
        var (isQuoted, previous) = (false, UInt8(0))
        for byte in bytes.dropFirst(3) {
            defer { previous = byte }
            if byte == UInt8(ascii: "\"") {
                if !isQuoted, previous == byte { cell.append(byte) }
                isQuoted.toggle()
            } else if isQuoted || !",\r\n".utf8.contains(byte) {
                cell.append(byte)
            } else if byte == UInt8(ascii: "\n") {
                rows.append(exchange(&cells, with: []))
            } else {
                cells.append(String(decoding: exchange(&cell, with: []), as: UTF8.self))
            }
        }
        return Array(rows.dropFirst())
    }
}
