import HTTP
import Primitives
import Testing

/// Tests request parsing, size limits and timeouts.
@Suite struct RequestTests {
    @Test func `a request comes with its parts`() throws {
        let site = try Site()
        let client = try Client(site)
        try client.send(
            "POST /v1/caf%C3%A9%20au%2Flait?a=%20b HTTP/1.1\r\nHost: x\r\nX-Api-Key:  k \r\n"
                + "content-length: 5\r\n\r\nhello")
        let request = try site.request()
        #expect(request.method == "POST")
        #expect(request.path == "/v1/café au/lait")
        #expect(request.query == "a=%20b")
        #expect(request.headers["x-api-KEY"] == "k" && request.headers["Accept"] == nil)
        #expect(request.body == Array("hello".utf8))
        #expect(request.peer.isLoopback && request.peer.port > 0)
    }

    @Test(arguments: [
        ("//v1/models", "/v1/models"), ("/", "/"), ("http://127.0.0.1:7777/a?b", "/a"),
        ("http://127.0.0.1", "/"), ("/a%00b", "/a\0b"), ("/100%", "/100%"),
    ])
    func `a path begins with one slash however it was written`(
        target: String, path: String
    ) throws {
        let site = try Site()
        let client = try Client(site)
        try client.send("GET \(target) HTTP/1.1\r\n\r\n")
        #expect(try site.request().path == path)
    }

    @Test func `every method reaches the owner, and only HEAD gets no body`() throws {
        let site = try Site()
        let methods = [
            "GET", "POST", "HEAD", "PUT", "DELETE", "OPTIONS", "TRACE", "PATCH", "BREW",
        ]
        let client = try Client(site)
        for method in methods {
            try client.send("\(method) / HTTP/1.1\r\n\r\n")
            let request = try site.request()
            #expect(request.method == method)
            site.reply("not that", to: request, status: 405)
            let answer = try client.read(until: method == "HEAD" ? "\r\n\r\n" : "not that")
            #expect(answer.hasPrefix("HTTP/1.1 405 Method Not Allowed\r\n"))
            #expect(answer.contains("Content-Length: 8\r\n"))
        }
    }

    @Test func `requests over one connection are answered in their order`() throws {
        let site = try Site()
        let client = try Client(site)
        // Pipelining: the second request arrives before the first is answered.
        try client.send("GET /1 HTTP/1.1\r\n\r\nGET /2 HTTP/1.1\r\n\r\n")
        let first = try site.request()
        site.turn()
        site.reply("one", to: first)
        try client.read(until: "one")
        let second = try site.request()
        #expect(second.path == "/2")
        site.reply("two", to: second)
        try client.read(until: "two")
    }

    @Test func `a body may come in chunks`() throws {
        let site = try Site()
        let client = try Client(site)
        try client.send("POST / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n")
        site.turn()
        try client.send("2\r\nde\r\n0\r\n\r\n")
        #expect(try site.request().body == Array("abcde".utf8))
    }

    @Test func `a body that is not read is not taken for a request`() throws {
        let site = try Site()
        let client = try Client(site)
        try client.send("HEAD / HTTP/1.1\r\nContent-Length: 18\r\n\r\nGET / HTTP/1.1\r\n\r\n")
        site.reply("", to: try site.request())
        #expect(try client.read().contains("Connection: close"))
    }

    @Test func `a body that is too long is refused before all of it has come`() throws {
        var settings = HTTPSettings()
        settings.bodyByteCount = 1_000
        let site = try Site(settings)
        for length in ["Content-Length: 5000000", "Transfer-Encoding: chunked"] {
            let client = try Client(site)
            try client.send("POST / HTTP/1.1\r\n\(length)\r\n\r\n")
            // The client sends the whole body before it reads the response.
            if length.hasSuffix("chunked") { try client.send("4C4B40\r\n") }
            try client.send([UInt8](repeating: 97, count: 5_000_000))
            let answer = try client.read()
            #expect(answer.hasPrefix("HTTP/1.1 413 "))
            #expect(
                answer.hasSuffix("\r\n\r\nThe request body exceeds the limit of 1000 bytes."))
        }
    }

    @Test func `a request that is no HTTP or has endless headers is refused`() throws {
        var settings = HTTPSettings()
        settings.headerByteCount = 1_000
        let site = try Site(settings)
        let sentence =
            "The request is not valid HTTP/1.1, or its headers exceed 1000 bytes."
        let long = "GET / HTTP/1.1\r\nA: " + String(repeating: "a", count: 2_000)
        for text in ["hello, world! hello!\r\n\r\n", long] {
            let client = try Client(site)
            try client.send(text)
            let answer = try client.read()
            #expect(answer.hasPrefix("HTTP/1.1 400 "))
            #expect(answer.hasSuffix("\r\n\r\n\(sentence)"))
        }
    }

    @Test func `a client that sends too slowly loses its connection`() throws {
        var settings = HTTPSettings()
        (settings.headTime, settings.requestTime) = (.milliseconds(50), .milliseconds(50))
        let site = try Site(settings)
        for text in ["", "GET / HT", "POST / HTTP/1.1\r\nContent-Length: 9\r\n\r\nhello"] {
            let client = try Client(site)
            try client.send(text)
            #expect(try client.read() == "")
        }
        // The timeout between requests is longer.
        let client = try Client(site)
        try client.send("GET / HTTP/1.1\r\n\r\n")
        site.reply("one", to: try site.request())
        try client.read(until: "one")
        for _ in 0..<20 { site.turn() }
        try client.send("GET / HTTP/1.1\r\n\r\n")
        site.reply("two", to: try site.request())
        try client.read(until: "two")
        settings = HTTPSettings()
        settings.idleTime = .milliseconds(50)
        let other = try Site(settings)
        #expect(try Client(other).read() == "")
    }

    @Test(arguments: [
        "Content-Length: 5\r\nContent-Length: 6", "Content-Length : 5", "Content-Length: 5, 5",
        "Content-Length: +5", "Content-Length: ", "Content-Length: 5\r\n , 6",
        "Content-Length: 99999999999999999999", "Transfer-Encoding: gzip, chunked",
        "Transfer-Encoding: chunked\r\nContent-Length: 5", "no colon", ": no name",
        "X: a\rContent-Length: 5",
    ])
    func `headers that others may read in another way end the connection`(header: String) throws {
        let site = try Site()
        let client = try Client(site)
        // The smuggled request must not be parsed, either in the body or after it.
        try client.send(
            "POST /1 HTTP/1.1\r\n\(header)\r\n\r\nhelloGET /2 HTTP/1.1\r\n\r\n")
        let answer = try client.read()
        #expect(answer.hasPrefix("HTTP/1.1 4") && answer.contains("\r\nConnection: close\r\n"))
        #expect(answer.ranges(of: "HTTP/1.1 ").count == 1)
    }

    @Test(arguments: ["0x5", "+5", " 5", "5 5", "5;a=b", "", "-1", "FFFFFFFFFFFFFFFFF", "4"])
    func `a chunk with a strange size ends the connection`(size: String) throws {
        let site = try Site()
        let client = try Client(site)
        try client.send(
            "POST / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n\(size)\r\nhello\r\n0\r\n\r\n")
        #expect(try client.read().hasPrefix("HTTP/1.1 4"))
    }

    @Test func `equal lengths, and chunks with a trailer, are one request`() throws {
        let site = try Site()
        let client = try Client(site)
        let ways = [
            "Content-Length: 5\r\ncontent-length: 5\r\n\r\nhello",
            "Transfer-Encoding: Chunked\r\n\r\n005\r\nhello\r\n0\r\nX: y\r\n\r\n",
        ]
        for way in ways {
            try client.send("POST / HTTP/1.1\r\n\(way)")
            let request = try site.request()
            #expect(request.body == Array("hello".utf8))
            site.reply("yes", to: request)
            try client.read(until: "yes")
        }
    }

    @Test func `a request that is not wanted is refused before its body comes`() throws {
        let site = try Site { head in
            guard head.headers["Key"] == nil else { return nil }
            return HTTPRefusal(status: 401, headers: [("Realm", "x")], body: "No key.")
        }
        let client = try Client(site)
        try client.send("POST /v1 HTTP/1.1\r\nContent-Length: 1000000\r\n\r\nonly the beginning")
        let answer = try client.read()
        #expect(answer.hasPrefix("HTTP/1.1 401 Unauthorized\r\nRealm: x\r\n"))
        #expect(answer.hasSuffix("\r\n\r\nNo key."))

        // A pipelined request has to wait for the previous one.
        let other = try Client(site)
        try other.send("GET /1 HTTP/1.1\r\nKey: 1\r\n\r\nGET /2 HTTP/1.1\r\n\r\n")
        let first = try site.request()
        site.turn()
        site.reply("one", to: first)
        let both = try other.read()
        #expect(both.contains("one") && both.hasSuffix("\r\n\r\nNo key."))
    }

    @Test func `bodies that come slowly don't fill the memory`() throws {
        var settings = HTTPSettings()
        settings.bodiesByteCount = 1_000_000
        let site = try Site(settings)
        let clients = try (0..<3).map { _ in try Client(site) }
        let part = [UInt8](repeating: 97, count: 400_000)
        for (index, client) in clients.enumerated() {
            try client.send("POST / HTTP/1.1\r\nContent-Length: 900000\r\n\r\n")
            try client.send(part + Array(part.prefix(index * 1_000)))
            // Let the server read everything before the next client starts.
            for _ in 0..<20 where index < 2 { site.turn() }
        }
        // The last body exceeds the total limit, so the largest one so far is rejected.
        #expect(try clients[1].read().hasPrefix("HTTP/1.1 503 Service Unavailable\r\n"))
        // A client's bytes count until the server sees its connection close.
        clients[2].closeHalf()
        try clients[2].read()
        try clients[0].send([UInt8](repeating: 97, count: 500_000))
        #expect(try site.request().body.count == 900_000)
    }
}
