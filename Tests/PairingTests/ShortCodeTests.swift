import Pairing
import Testing

struct ShortCodeTests {
    @Test(arguments: [
        "0034-5678-9012", "003456789012", " 0034 5678\n9012\n", "“0034–5678—9012”.",
        "$ sudo bored join '0034‑5678‑9012'", "Bored Join 00 34 56 78 90 12", "００３４－５６７８－９０１２",
    ])
    func `a code is read however it is typed`(text: String) throws {
        let code = try #require(ShortCode(in: text))
        #expect(code.description == "0034-5678-9012" && code.selector == 34)
        #expect(ShortCode.isMeant(by: text))
    }

    @Test(arguments: ["1234-5678-901", "1234-5678-90123", "1234-5678-9O12", "1234-5678-901²", "7"])
    func `a mistyped code is recognized but not read`(text: String) {
        #expect(ShortCode(in: text) == nil && ShortCode.isMeant(by: text))
    }

    @Test(arguments: [
        "", "-", "CODE", "boredaeeaebwavaarihtbzumkd4y", "bored join bored234567abcdef",
    ])
    func `other text is no short code`(text: String) {
        #expect(ShortCode(in: text) == nil && !ShortCode.isMeant(by: text))
    }
}
