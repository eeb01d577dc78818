import Gateway
import Testing

private let origin = "https://chat.example"

/// A request to check against the access rules.
struct AccessCase: Sendable {
    var headers: [String: String]
    var rules = AccessRules()
    var method = "POST"
    var path = "/v1/chat/completions"
    var isLoopback = true

    fileprivate var verdict: AccessRules.Verdict {
        rules.verdict(method: method, path: path, isLoopback: isLoopback) {
            headers[$0.lowercased()]
        }
    }

    /// The verdict in short form: `ok`, `preflight` or a status.
    fileprivate var shortVerdict: String {
        switch verdict {
        case .allowed: "ok"
        case .preflight: "preflight"
        case .refused(let error, _): "\(error.kind.status)"
        }
    }
}

/// Tests the host, origin and API key checks.
@Suite struct AccessTests {
    @Test(arguments: [
        ("localhost:7777", "ok"), ("LOCALHOST.", "ok"), ("127.0.0.1:7777", "ok"),
        ("[::1]:7777", "ok"),
        ("192.168.1.5:7777", "ok"), ("chat.example", "ok"), ("chat.example:443", "ok"),
        ("evil.example:7777", "403"), ("127.0.0.1.evil.example", "403"), ("", "ok"),
        ("chat.example.evil.example", "403"),
    ])
    func `a request by a strange name is refused`(host: String, result: String) {
        let rules = AccessRules(hosts: ["https://chat.example/"])
        #expect(
            AccessCase(headers: ["host": host], rules: rules).shortVerdict == result
        )
    }

    @Test func `other machines may use any name, since they need the key`() {
        var access = AccessCase(headers: ["host": "box:7777", "x-api-key": "k"])
        access.rules.key = "k"
        access.isLoopback = false
        #expect(access.shortVerdict == "ok")
        access.isLoopback = true
        #expect(access.shortVerdict == "403")
        (access.isLoopback, access.rules.key) = (false, nil)
        #expect(access.shortVerdict == "403")
    }

    @Test(arguments: [
        ("http://127.0.0.1:7777", [], "ok"), ("http://127.0.0.1:8080", [], "403"),
        (origin, [], "403"),
        ("null", [], "403"), ("vscode-webview://1a2b", [], "ok"),
        (origin, ["https://chat.example/"], "ok"),
        (origin, ["chat.example"], "ok"), (origin, ["http://chat.example"], "403"),
        (origin, ["*"], "ok"),
        ("https://chat.example.evil.example", [origin], "403"),
        ("chrome-extension://abcdef", [], "403"),
    ])
    func `a page from elsewhere is refused unless it is allowed`(
        page: String, origins: [String], result: String
    ) {
        let access = AccessCase(
            headers: ["host": "127.0.0.1:7777", "origin": page],
            rules: AccessRules(origins: origins))
        #expect(access.shortVerdict == result)
    }

    @Test func `a page behind a proxy that hides its name is the server's own`() {
        let access = AccessCase(
            headers: ["host": "127.0.0.1:7777", "origin": origin],
            rules: AccessRules(hosts: ["chat.example"]))
        #expect(access.verdict == .allowed(.keyless, headers: [:]))
    }

    @Test func `a browser's question is answered with what it asked for, and without a key`() {
        var access = AccessCase(
            headers: [
                "host": "localhost:7777", "origin": origin, "access-control-request-method": "POST",
                "access-control-request-headers": "authorization,content-type",
                "access-control-request-private-network": "true",
            ], rules: AccessRules(origins: ["*"], key: "k"), method: "OPTIONS")
        #expect(
            access.verdict
                == .preflight(headers: [
                    "Access-Control-Allow-Origin": origin,
                    "Access-Control-Expose-Headers": "Retry-After, X-Ignored-Fields",
                    "Vary": "Origin",
                    "Access-Control-Allow-Methods": "POST",
                    "Access-Control-Allow-Headers": "authorization,content-type",
                    "Access-Control-Allow-Private-Network": "true", "Access-Control-Max-Age": "600",
                ]))
        access.rules.origins = []
        #expect(access.shortVerdict == "403")
    }

    @Test(arguments: ["app://notes", "tauri://localhost", "file://", "vscode-webview://1a2b"])
    func `a page of a program on this machine can read its answers`(page: String) {
        var access = AccessCase(
            headers: [
                "host": "127.0.0.1:7777", "origin": page, "access-control-request-method": "POST",
            ], rules: AccessRules())
        guard case .allowed(_, let headers) = access.verdict else {
            Issue.record("\(page) is refused")
            return
        }
        #expect(headers["Access-Control-Allow-Origin"] == page)
        access.method = "OPTIONS"
        guard case .preflight(let answer) = access.verdict else {
            Issue.record("the browser's question is not answered")
            return
        }
        #expect(answer["Access-Control-Allow-Methods"] == "POST")
    }

    @Test(arguments: [
        ("authorization", "Bearer secret", "ok"), ("authorization", "bearer  secret", "ok"),
        ("x-api-key", "secret", "ok"), ("authorization", "secret", "401"),
        ("authorization", "Bearer secre", "401"), ("authorization", "Bearer secretsecret", "401"),
        ("x-api-key", "", "401"), ("x-api-key", "Secret", "401"), ("accept", "secret", "401"),
    ])
    func `a key is taken from either header`(name: String, value: String, result: String) {
        let rules = AccessRules(key: "secret")
        var access = AccessCase(headers: [name: value], rules: rules)
        #expect(access.shortVerdict == result)
        access.path = "/"
        #expect(access.shortVerdict == "ok", "the page itself needs no key")
    }

    @Test func `an allowed page can read that its key is wrong`() {
        let access = AccessCase(
            headers: ["origin": origin, "x-api-key": "no"],
            rules: AccessRules(origins: [origin], key: "secret"))
        guard case .refused(let error, let headers) = access.verdict else {
            Issue.record("a wrong key is taken")
            return
        }
        #expect(error.message.hasPrefix("Incorrect API key."))
        #expect(headers["Access-Control-Allow-Origin"] == origin)
        #expect(headers["WWW-Authenticate"] == "Bearer")
    }
}
