import Primitives
import Testing

/// Tests base64 with the vectors of RFC 4648, section 10.
@Suite struct Base64Tests {
    @Test(arguments: [
        ("", ""), ("f", "Zg=="), ("fo", "Zm8="), ("foo", "Zm9v"), ("foob", "Zm9vYg=="),
        ("fooba", "Zm9vYmE="), ("foobar", "Zm9vYmFy"),
    ])
    func `bytes and their text convert both ways`(plain: String, text: String) {
        #expect(Base64.text(of: Array(plain.utf8)) == text)
        #expect(Base64.bytes(ofCanonical: text) == Array(plain.utf8))
    }

    @Test(arguments: ["+/8", "-_8=", "+/9=", "+/\r\n8=", "%2B%2F8%3D", "+w==/w=="])
    func `what clients send is decoded, but is not canonical`(text: String) {
        #expect(Base64.bytes(of: Array(text.utf8)[...]) == [0xFB, 0xFF])
        #expect(Base64.bytes(ofCanonical: text) == nil)
    }

    @Test(arguments: ["Zm9v!", "Zm9v%", "Zm9v%zz", "Zm9é"])
    func `other characters are refused`(text: String) {
        #expect(Base64.bytes(of: Array(text.utf8)[...]) == nil)
    }
}
