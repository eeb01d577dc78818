import Gateway
import Primitives
import Testing

@Suite struct PhoneKeyTests {
    private let key = PhoneKey(randomBytes: Array(1...16))

    private func caller(
        _ path: String, offering text: String, _ sharing: AccessRules.Sharing,
        isLoopback: Bool = false
    ) -> Caller? {
        var rules = AccessRules()
        (rules.sharing, rules.ownerToken) = (sharing, "token")
        let headers = [
            "Host": "192.168.1.2:7777", "x-api-key": text, "Content-Type": "application/json",
        ]
        let verdict = rules.verdict(method: "POST", path: path, isLoopback: isLoopback) {
            headers[$0]
        }
        return if case .allowed(let caller, _) = verdict { caller } else { nil }
    }

    @Test func `only other devices need the key, and a withdrawn one admits none of them`() {
        #expect(caller("/api/chat", offering: key.text, .open(key)) == .phone(key))
        #expect(caller("/api/chat", offering: "", .open(key), isLoopback: true) == .keyless)
        for text in ["", "other"] {
            #expect(caller("/api/chat", offering: text, .open(key)) == nil)
        }
        for text in ["", key.text] { #expect(caller("/api/chat", offering: text, .closed) == nil) }
    }

    @Test(arguments: ["/mesh/delete", "/api/delete", "/mesh/pause", "/mesh/share", "/mesh/unshare"])
    func `neither a phone nor a local user can change anything`(path: String) {
        for isLoopback in [false, true] {
            #expect(caller(path, offering: key.text, .open(key), isLoopback: isLoopback) == nil)
        }
    }

    @Test func `each key has a principal of its own, which its stored number restores`() {
        let other = PhoneKey(randomBytes: Array(2...17))
        let all = [
            .owner, key.principal, other.principal, .customer(CustomerID(rawValue: 1 << 32)),
        ]
        #expect(Set(all.map(\.id)).count == all.count)
        #expect(all.map { Principal(id: $0.id) } == all)
    }

    @Test func `a truncated key is no key`() {
        #expect(PhoneKey(key.text) == key)
        #expect(PhoneKey(String(key.text.prefix(4))) == nil)
    }
}
