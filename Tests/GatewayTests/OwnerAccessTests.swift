import Gateway
import Testing

/// Tests who may manage models through the API server, and what such a request may name.
@Suite struct OwnerAccessTests {
    private static let routes = [
        ("POST", "/mesh/fetch"), ("POST", "/mesh/load"), ("POST", "/mesh/unload"),
        ("POST", "/mesh/cancel"), ("GET", "/mesh/action"), ("GET", "/mesh/earnings"),
        ("GET", "/mesh/jobs"),
    ]

    /// The distinct outcomes, over all model routes, of the web UI's request with some headers
    /// changed or removed.
    private func outcomes(
        _ changes: [String: String?], _ rules: AccessRules = AccessRules(),
        token: String? = "secret", method: String? = nil
    ) -> Set<String> {
        var headers = [
            "Host": "127.0.0.1:7777", "Origin": "http://127.0.0.1:7777",
            "Sec-Fetch-Site": "same-origin", "X-Owner-Token": "secret",
            "Content-Type": "application/json",
        ]
        for (name, value) in changes { headers[name] = value }
        var rules = rules
        rules.ownerToken = token
        let verdicts = Self.routes.map { usual, path in
            rules.verdict(method: method ?? usual, path: path, isLoopback: false) { headers[$0] }
        }
        return Set(
            verdicts.map { verdict in
                switch verdict {
                case .allowed(.owner, [:]): "ok"
                case .refused(let error, let headers)
                where headers["Access-Control-Allow-Origin"] == nil:
                    error.code ?? "\(error.kind.status)"
                default: "shared with another origin"
                }
            })
    }

    @Test func `the owner's page, a script and a page behind a named proxy are allowed`() {
        #expect(outcomes([:]) == ["ok"])
        #expect(outcomes(["Origin": nil, "Sec-Fetch-Site": nil]) == ["ok"])
        #expect(outcomes(["Content-Type": "Application/JSON; charset=utf-8"]) == ["ok"])
        let proxied = AccessRules(hosts: ["mesh.example"])
        #expect(outcomes(["Origin": "https://mesh.example"], proxied) == ["ok"])
        #expect(outcomes(["Origin": "https://mesh.example:8443"], proxied) == ["unknown_origin"])
    }

    @Test func `a missing or wrong token is refused, and neither a key nor a cookie replaces it`() {
        let refused: Set = ["invalid_owner_token"]
        for token in [nil, "", "secre", "secretsecret", "Secret"] {
            #expect(outcomes(["X-Owner-Token": token]) == refused)
            #expect(outcomes(["X-Owner-Token": token], token: nil) == refused)
        }
        #expect(outcomes(["X-Owner-Token": nil, "Cookie": "X-Owner-Token=secret"]) == refused)
        let keyed = AccessRules(key: "key")
        #expect(
            outcomes(["X-Owner-Token": "key", "Authorization": "Bearer key"], keyed) == refused)
        #expect(outcomes([:], keyed) == ["invalid_api_key"])
        #expect(outcomes(["Authorization": "Bearer key"], keyed) == ["ok"])
    }

    @Test func `other sites are refused even with the token and when they may chat`() {
        let open = AccessRules(hosts: ["*"], origins: ["*", "https://chat.example"])
        for origin in ["https://chat.example", "http://127.0.0.1:8000", "null", "app://notes"] {
            let headers = ["Origin": origin, "Sec-Fetch-Site": nil]
            #expect(outcomes(headers, open) == ["unknown_origin"])
            let preflight = ["Origin": origin, "Access-Control-Request-Method": "POST"]
            #expect(outcomes(preflight, open, method: "OPTIONS") == ["unknown_origin"])
        }
        for site in ["cross-site", "same-site", "none"] {
            #expect(outcomes(["Origin": nil, "Sec-Fetch-Site": site], open) == ["unknown_origin"])
        }
    }

    @Test func `a rebound host name is refused despite a key or a wildcard`() {
        let rebound = [
            "Host": "other.example:7777", "Origin": "http://other.example:7777",
            "Authorization": "Bearer key",
        ]
        for rules in [AccessRules(), AccessRules(key: "key"), AccessRules(hosts: ["*"])] {
            #expect(outcomes(rebound, rules) == ["unknown_host"])
        }
        #expect(outcomes(["Host": nil, "Origin": nil]) == ["unknown_host"])
    }

    @Test func `a form cannot post`() {
        for type in [nil, "text/plain", "application/x-www-form-urlencoded"] {
            #expect(outcomes(["Content-Type": type], method: "POST") == ["400"])
        }
    }

    private func action(_ route: Gateway.BuiltinRoute, _ body: String) -> ModelAction? {
        try? ModelAction(route, body: Array(body.utf8)) { $0 == "small" }
    }

    @Test func `a Hugging Face name is accepted in its usual forms`() {
        for source in ["a/b", "a.i/b-1.5:Q4_K_M", "a/b@v2:dir/c.gguf", "a/b/c.gguf"] {
            let parsed = action(.fetch, #"{"source":" \#(source) ","name":""}"#)
            #expect(parsed == .fetch(source: source, name: nil))
        }
        let page = action(.fetch, #"{"source":"https://huggingface.co/a/b","name":"small"}"#)
        #expect(page == .fetch(source: "a/b", name: "small"))
        #expect(action(.load, #"{"model":"small"}"#) == .load(model: "small"))
        #expect(action(.unload, #"{"model":"small"}"#) == .unload(model: "small"))
    }

    @Test(arguments: [
        "", "model.gguf", "/tmp/model.gguf", "./a/b", "../a/b", "~/a", "a/../b", "a/b:../c.gguf",
        "a//b", "--data=a/b", "-a/b", "a/b --service", #"a/b\u0000"#, #"a/b\nc"#,
        "http://files.example/a.gguf", "files.example/a/b", "localhost:8000/a/b", "file:///a/b",
        "https://huggingface.co.example/a/b", "https://huggingface.co/files.example/a/b",
        "hf://files.example/a/b", "a/b?c", "a/%2e%2e",
    ])
    func `a path, an option or another host is no source`(source: String) {
        #expect(action(.fetch, #"{"source":"\#(source)"}"#) == nil)
    }

    @Test func `a malformed or oversized body and an invalid name are refused`() {
        let long = #"{"source":"a/\#(String(repeating: "b", count: 3_000))"}"#
        for body in ["", "[]", "{}", #"{"source":1}"#, #"{"source":"a/b","name":"-x"}"#, long] {
            #expect(action(.fetch, body) == nil)
        }
        #expect(action(.load, #"{"model":"-x"}"#) == nil)
    }
}
