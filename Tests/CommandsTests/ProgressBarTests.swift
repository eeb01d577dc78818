import Commands
import Testing

struct ProgressBarTests {
    @Test func `a bar is one line with a share of its length`() {
        #expect(
            ProgressBar.line(0.5, "1 of 2", width: 80) == "[##########..........]  50 %  1 of 2")
        #expect(ProgressBar.line(2, "", width: 80).contains("] 100 %"))
        #expect(ProgressBar.line(0, "a long text", width: 30) == "a long text")
        #expect(ProgressBar.line(0, String(repeating: "a", count: 60), width: 80).contains("0 %"))
        #expect(ProgressBar.line(0, "a long text", width: 10).utf8.count == 9)
    }
}
