import TestFigures
import Testing

/// Tests the web UI's chart of earnings in a headless browser.
@Suite struct PageEarningsTests {
    @Test(.slow(requiring: hasBrowser, "needs a browser: sudo apt-get install chromium python3"))
    func `only the owner sees earnings, as a chart and a table that the keyboard reaches`() throws {
        let seen = try usePage("show_earnings.py")
        #expect(seen == Self.expected, "\(seen)")
    }

    private static let expected: [String: String] = [
        "visitor": "2",
        "focus": "earnings",
        "totals": "0.21 EUR | 10,503.5 | 84 | 63,000 | 1.75 | 280 MB | about 140 Wh | about 0.042",
        "chart": "Pay by day, from Jan 15 to Feb 13. Highest: 0.12 EUR on Feb 1.",
        "bars": "30",
        "heights": "25% | 100% | 50%",
        "table": "Day (UTC) | Units | Feb 13 | 3,001 | Feb 1 | 6,002 | Jan 15 | 1,500.5",
        "overflow, light": "0",
        "overflow, dark": "0",
        "overflow, phone": "0",
        "a volunteer": "3,001 | 24 | 18,000 | 0.5 | 80 MB | 12 | 9,000 | 40 MB | 500 MB",
        "outside a fleet": "Units | Requests | Tokens | Hours | Traffic",
        "no work": "Work is not being recorded. The disk is full. | "
            + "This computer has not worked for others in that time.",
        "damaged": "ledger.db is <b>damaged</b>.",
        "a household": "Requests | Tokens | Hours | Traffic",
        "its menu entries": "0",
        "complaints": "[]",
    ]
}
