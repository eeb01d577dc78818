import TestFigures
import Testing

/// Tests the web UI's Computers and Models pages, and a fleet's chat, in a headless browser.
@Suite struct PageFleetTests {
    @Test(.slow(requiring: hasBrowser, "needs a browser: sudo apt-get install chromium python3"))
    func `a household sees and manages its computers and models`() throws {
        // The script prints a line for each scenario that fails.
        let seen = try usePage("manage_fleet.py")
        #expect(seen == ["complaints": "[]"])
    }
}
