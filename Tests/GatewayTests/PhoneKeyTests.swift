import Gateway
import Testing

@Suite struct PhoneKeyTests {
    private func allows(
        _ path: String, offering key: String, phoneKey: String, isLoopback: Bool = false
    ) -> Bool {
        var rules = AccessRules()
        (rules.phoneKey, rules.ownerToken) = (phoneKey, "token")
        let headers = [
            "Host": "192.168.1.2:7777", "x-api-key": key, "Content-Type": "application/json",
        ]
        return rules.verdict(method: "POST", path: path, isLoopback: isLoopback) { headers[$0] }
            == .allowed(headers: [:])
    }

    @Test func `only other devices need the key, and a withdrawn one admits none of them`() {
        #expect(allows("/api/chat", offering: "key", phoneKey: "key"))
        #expect(allows("/api/chat", offering: "", phoneKey: "key", isLoopback: true))
        for (offered, current) in [("", "key"), ("other", "key"), ("key", ""), ("", "")] {
            #expect(!allows("/api/chat", offering: offered, phoneKey: current))
        }
    }

    @Test(arguments: ["/mesh/delete", "/api/delete", "/mesh/pause", "/mesh/share", "/mesh/unshare"])
    func `neither a phone nor a local user can change anything`(path: String) {
        for isLoopback in [false, true] {
            #expect(!allows(path, offering: "key", phoneKey: "key", isLoopback: isLoopback))
        }
    }
}
