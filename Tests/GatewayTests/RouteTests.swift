import Chats
import Gateway
import Glibc
import Testing

/// The text of docs/reference/http-api.md.
private func referencePage() throws -> String {
    let directory = #filePath.split(separator: "/").dropLast().joined(separator: "/")
    let path = "/\(directory)/../../docs/reference/http-api.md"
    // The file is only used within this function.
    guard let file = unsafe fopen(path, "r") else { throw TestFailure(text: "can't open \(path)") }
    defer { unsafe fclose(file) }
    var text: [UInt8] = []
    while case let byte = unsafe getc(file), byte != EOF { text.append(UInt8(byte)) }
    return String(decoding: text, as: UTF8.self)
}

/// The `METHOD /path` in the first cell of each table row that has one.
private func documentedRoutes() throws -> [String] {
    var routes: [String] = []
    let page = try referencePage()
    for line in page.split(separator: "\n") where line.hasPrefix("| `") {
        let cell = String(line.dropFirst(3).prefix(while: { $0 != "`" }))
        let words: [Substring] = cell.split(separator: " ")
        if words.count == 2, words[1].hasPrefix("/") { routes.append(cell) }
    }
    return routes
}

/// The error that the router throws for a request without a body, or nil if it accepts the request.
private func routingError(_ method: String, _ path: String) -> GatewayError.Kind? {
    let error: GatewayError? = try? TestCall(path, method: method).error()
    return error?.kind
}

/// Tests routing, and keeps the HTTP reference in step with the route table.
@Suite struct RouteTests {
    @Test func `the reference lists exactly the routes of the table`() throws {
        let documented: [String] = try documentedRoutes().sorted()
        let served: [String] = Gateway.routes.map { "\($0.method) \($0.path)" }.sorted()
        #expect(documented == served)
        #expect(Set(served).count == served.count)
    }

    @Test func `only the web UI and the health check need no key`() {
        let exempt: [String] = Gateway.routes.filter { $0.callers.contains(.stranger) }.map {
            $0.path
        }
        #expect(exempt == ["/", "/page/{id}", "/health"])
    }

    @Test func `API routes ignore the version prefix and trailing slashes`() {
        for path in ["/v1/models", "/models", "/models//", "/v1/models/a/b", "/v1/api/tags/"] {
            #expect(routingError("GET", path) == nil, "\(path)")
            #expect(routingError("HEAD", path) == nil, "\(path)")
        }
        for path in ["/v1", "/v1/v1/models", "/v1/modelsx"] {
            #expect(routingError("GET", path) == GatewayError.Kind.notFound, "\(path)")
        }
    }

    @Test func `a wrong method on an API route names the right one`() {
        let needsPost = GatewayError.Kind.wrongMethod(allowed: "POST")
        for method in ["GET", "HEAD", "OPTIONS"] {
            #expect(routingError(method, "/v1/chat/completions") == needsPost, "\(method)")
        }
        let needsGet = GatewayError.Kind.wrongMethod(allowed: "GET")
        #expect(routingError("POST", "/v1/models/small") == needsGet)
    }

    @Test func `built-in routes match only their exact path and methods`() {
        let all: [Gateway.BuiltinRoute] = [.home, .asset, .health, .metrics, .mesh]
        let withHead: [Gateway.BuiltinRoute] = [.home, .asset, .health]
        for builtin in all {
            let path = Gateway.path(of: builtin)
            let headMatches = Gateway.builtin(method: "HEAD", path: path) != nil
            #expect(Gateway.builtin(method: "GET", path: path) == builtin)
            #expect(headMatches == withHead.contains(builtin), "\(path)")
            #expect(Gateway.builtin(method: "POST", path: path) == nil, "\(path)")
            #expect(routingError("POST", path) == GatewayError.Kind.notFound, "\(path)")
        }
        for path in ["/v1/health", "/health/", "/page", "/v1/models"] {
            #expect(Gateway.builtin(method: "GET", path: path) == nil, "\(path)")
        }
    }
}
