import Discovery
import Identity
import Primitives
import Testing

/// Encoding and parsing of invite codes.
struct InvitationTests {
    private let invitation = Invitation(
        swarm: "Familie Müller",
        addresses: [
            PeerAddress(203, 0, 113, 7, port: 7_777),
            PeerAddress(high: 0x2001_0DB8_0000_0001, low: 0x0000_0000_0000_0042, port: 443),
        ])

    private func failure(_ text: String) -> InvitationError? {
        #expect(throws: InvitationError.self) { try Invitation(in: text) }
    }

    /// Generated in Python from the format's description: `base64.b32encode` of the version, the
    /// length and the fields, followed by the start of `hashlib.blake2b(..., person=b"bored
    /// token")`.
    @Test func `an invitation is written as another implementation writes it`() throws {
        let home = Invitation(
            swarm: "public", addresses: [PeerAddress(192, 168, 1, 20, port: 7_777)])
        #expect(home.text == "boredaeeaebwavaarihtbzumkd4y")
        #expect(
            invitation.text == "boredaewqcd2gmfwws3djmuqe3q54nrwgk4qca3fqa4ihdzqqeeraaeg3qaa"
                + "aaaaqaaaaaaaaaaccag5v5n4u44")
        #expect(try Invitation(in: home.text) == home)
        #expect(try Invitation(in: invitation.text) == invitation)
    }

    @Test func `a line that messengers, mail programs and people have handled gives the same`()
        throws
    {
        let text = invitation.text
        let middle = text.index(text.startIndex, offsetBy: 40)
        let (first, rest) = (text[..<middle], text[middle...])
        for handled in [
            "  \(text)\r\n", "\u{201C}\(text)\u{201D}", "'\(text)'", text.uppercased(),
            "\(first)\n\(rest)", "> \(first)\r\n> \(rest)", "\(first)=\n\(rest)",
            "\(first) \(rest)", "bored node --join \(text)", "<\(text)>.",
            "\(first)\u{200B}\(rest)",
            text.replacing("o", with: "0"), "I was bored, so join me: \(text) See you!",
        ] { #expect(try Invitation(in: handled) == invitation, "\(handled)") }
    }

    @Test func `what is wrong with a line is told`() {
        let text = invitation.text
        #expect(failure("") == .absent)
        #expect(failure("192.0.2.7:7777") == .absent)
        for count in 12..<text.count { #expect(failure(String(text.prefix(count))) == .short) }
        var letters = Array(text)
        for index in 10..<letters.count - 1 {
            let letter = letters[index]
            letters[index] = letter == "x" ? "y" : "x"
            let error = failure(String(letters))
            #expect(error == .damaged || error == .short, "letter \(index)")
            letters[index] = letter
        }
    }

    /// Generated the same way, with a field of unknown kind 99 between the two known ones.
    @Test func `fields of later programs are passed by, and other formats are named`() throws {
        let later = try Invitation(in: "boredaemacalymmfwgzlsoruwm2ldmf2gkaqgbiaaaaiaahaa5h2g")
        #expect(later == Invitation(swarm: "x", addresses: [PeerAddress(10, 0, 0, 1, port: 1)]))
        #expect(failure("boredaibqcalymzcr7na") == .unknownVersion)
    }
}
