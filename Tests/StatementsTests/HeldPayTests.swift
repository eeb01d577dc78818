import Identity
import Primitives
import Statements
import Testing
import Wire

/// Member 4 earns 10,000 millionths in January and 4,000 in February, and is convicted on January
/// 10. Member 6 earns 2,000 in January.
struct HeldPayTests {
    private let office: Office
    private let car = Office.member(4)
    private let february = Office.january.next

    init() throws {
        office = try Office()
        try office.add([
            Office.voucher(5_000_000), Office.voucher(2_000_000, day: 40),
            Office.voucher(1_000_000, to: 6),
        ])
        office.convicted = [car: Self.seconds(onDay: 9)]
    }

    private static func seconds(onDay day: Int) -> UInt64 {
        UInt64((Office.newYear + day).number) * 86_400
    }

    @Test func `a convicted member's pay is held, and released into the next month`() throws {
        let january = try office.bill()
        #expect(january.paidOut == 2_000 && january.held == 10_000)
        let closed = try office.files()
        #expect(try office.books.heldMembers(among: office.convicted) == [car])
        #expect(
            try office.books.decide(on: car, releases: true, at: Self.seconds(onDay: 35)) == 10_000)
        #expect(try office.books.heldMembers(among: office.convicted).isEmpty)
        try office.bill()
        #expect(try office.files() == closed)
        office.outputName = "february"
        let next = try office.bill(february)
        #expect(next.paidOut == 14_000 && next.held == 0)
        #expect(try office.books.decide(on: car, releases: true, at: Self.seconds(onDay: 70)) == 0)
    }

    @Test(arguments: [true, false])
    func `forfeited pay is never paid, but later work is`(isClosedFirst: Bool) throws {
        if isClosedFirst { try office.bill() }
        _ = try office.books.decide(on: car, releases: false, at: Self.seconds(onDay: 35))
        #expect(try office.bill().paidOut == 2_000)
        let next = try office.bill(february)
        #expect(next.paidOut == 4_000 && next.held == 0)
        #expect(try office.books.heldMembers(among: office.convicted).isEmpty)
    }

    @Test func `a second conviction holds the pay again`() throws {
        _ = try office.books.decide(on: car, releases: true, at: Self.seconds(onDay: 10))
        #expect(try office.bill().paidOut == 12_000)
        office.convicted[car] = Self.seconds(onDay: 41)
        #expect(try office.bill(february).held == 4_000)
    }

    @Test func `books that are restored from a statement still know what it held`() throws {
        try office.bill()
        let other = try Office()
        #expect(try other.books.importFiles([office.output], on: other.today).problems == [])
        #expect(try other.books.heldMembers(among: [:]) == [car])
        #expect(
            try other.books.decide(on: car, releases: true, at: Self.seconds(onDay: 35)) == 10_000)
    }
}
