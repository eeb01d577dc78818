import Glibc
import HTTP
import Mailboxes
import Primitives
import Testing

/// Tests responses: streaming, disconnects and slow clients.
@Suite struct AnswerTests {
    /// The phase in which a client disconnects.
    enum Phase: CaseIterable { case waiting, streaming, between }

    /// Sends a request and advances its response to `phase`.
    private func begin(_ phase: Phase, _ client: Client, _ site: Site) throws -> HTTPRequest {
        try client.send("POST / HTTP/1.1\r\nContent-Length: 2\r\n\r\nhi")
        let request = try site.request()
        if phase == .waiting { return request }
        site.server.begin(request.id, status: 200, headers: [("Content-Type", "text/plain")])
        if phase == .between { site.server.send(Array("one".utf8), to: request.id) }
        try client.read(until: phase == .between ? "3\r\none\r\n" : "\r\n\r\n")
        return request
    }

    @Test func `parts of an answer arrive as they are sent`() throws {
        let site = try Site()
        let client = try Client(site)
        let request = try begin(.streaming, client, site)
        for part in ["one", "two"] {
            site.server.send(Array(part.utf8), to: request.id)
            #expect(try client.read(until: part + "\r\n") == "3\r\n\(part)\r\n")
        }
        site.server.end(request.id)
        #expect(try client.read(until: "\r\n\r\n") == "0\r\n\r\n")
        // The connection stays usable.
        try client.send("GET /next HTTP/1.1\r\n\r\n")
        #expect(try site.request().path == "/next")
    }

    @Test func `an old client gets parts until the connection ends`() throws {
        let site = try Site()
        let client = try Client(site)
        try client.send("GET / HTTP/1.0\r\nConnection: keep-alive\r\n\r\n")
        let id = try site.request().id
        site.server.begin(id, status: 200, headers: [])
        site.server.send(Array("one".utf8), to: id)
        try client.read(until: "\r\n\r\none")
        site.server.send(Array("two".utf8), to: id)
        site.server.end(id)
        #expect(try client.read() == "two")
    }

    @Test(arguments: Phase.allCases, [false, true])
    func `a client that leaves is noticed in every phase`(phase: Phase, isReset: Bool) throws {
        let site = try Site()
        let client = try Client(site)
        let request = try begin(phase, client, site)
        client.leave(isReset: isReset)
        try site.seeLeaving(request.id)
        // Calls for the closed request have no effect.
        site.server.send([1], to: request.id)
        site.server.end(request.id)
        site.reply("too late", to: request)
        #expect(site.server.unsentByteCount(of: request.id) == 0)
    }

    @Test(arguments: Phase.allCases)
    func `a half-close is a disconnect where it is forbidden`(phase: Phase) throws {
        let site = try Site()
        let client = try Client(site)
        let request = try begin(phase, client, site)
        site.server.forbidHalfClose(of: request.id)
        client.closeHalf()
        try site.seeLeaving(request.id)
    }

    @Test(arguments: Phase.allCases)
    func `a client that sends nothing more gets its answer`(phase: Phase) throws {
        let site = try Site()
        let client = try Client(site)
        let request = try begin(phase, client, site)
        client.closeHalf()
        // Long enough for several liveness checks.
        for _ in 0..<50 { site.turn() }
        if phase == .waiting {
            site.reply("answer", to: request)
            let answer = try client.read()
            #expect(answer.hasPrefix("HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\n"))
            #expect(answer.hasSuffix("\r\n\r\nanswer"))
        } else {
            site.server.send(Array("rest".utf8), to: request.id)
            site.server.end(request.id)
            // A chunk size may have leading zeros.
            #expect(try client.read() == "04\r\nrest\r\n0\r\n\r\n")
        }
    }

    @Test func `a slow reader holds back its own answer only`() throws {
        var settings = HTTPSettings()
        settings.unsentByteCount = 100_000
        let site = try Site(settings)
        let slow = try Client(site, bufferByteCount: 4_096)
        let request = try begin(.streaming, slow, site)
        var byteCount = 0
        let part = [UInt8](repeating: 97, count: 10_000)
        while site.server.unsentByteCount(of: request.id) <= settings.unsentByteCount {
            site.server.send(part, to: request.id)
            site.turn()
            byteCount += part.count
        }
        let quick = try Client(site)
        try quick.send("GET / HTTP/1.1\r\n\r\n")
        site.reply("quick", to: try site.request())
        try quick.read(until: "quick")
        while site.server.unsentByteCount(of: request.id) > 0 {
            slow.take()
            site.turn()
        }
        try site.seeDraining(request.id)
        site.server.end(request.id)
        let answer = try slow.read(until: "0\r\n\r\n")
        #expect(answer.utf8.count { $0 == 97 } == byteCount)
    }

    @Test func `two hundred clients at once get their own answers`() throws {
        let site = try Site()
        let clients = try (0..<200).map { _ in try Client(site) }
        for (index, client) in clients.enumerated() {
            try client.send("GET /\(index) HTTP/1.1\r\n\r\n")
        }
        let requests = try clients.map { _ in try site.request() }
        for request in requests.reversed() { site.reply("[\(request.path)]", to: request) }
        for (index, client) in clients.enumerated() { try client.read(until: "[/\(index)]") }
    }

    @Test func `a client above the limit waits until another one leaves`() throws {
        var settings = HTTPSettings()
        settings.connectionCount = 2
        let site = try Site(settings)
        let clients = try (0..<3).map { _ in try Client(site) }
        for client in clients { try client.send("GET / HTTP/1.1\r\n\r\n") }
        let first = try site.request()
        let second = try site.request()
        for _ in 0..<5 { site.turn() }
        #expect(first.peer != second.peer)
        clients[0].leave()
        clients[1].leave()
        try site.seeLeaving(first.id)
        site.reply("third", to: try site.request())
        try clients[2].read(until: "third")
    }

    @Test func `silent connections make room for those who ask`() throws {
        var settings = HTTPSettings()
        settings.connectionCount = 4
        let site = try Site(settings)
        let silent = try (0..<4).map { _ in try Client(site) }
        for _ in 0..<5 { site.turn() }
        // The first client is not idle: it sent a request before the others connected.
        try silent[0].send("GET /0 HTTP/1.1\r\n\r\n")
        let first = try site.request()
        for _ in 0..<10 {
            let client = try Client(site)
            try client.send("GET /health HTTP/1.1\r\n\r\n")
            site.reply("ok", to: try site.request())
            try client.read(until: "ok")
        }
        #expect(try silent[1].read() == "")
        site.reply("first", to: first)
        try silent[0].read(until: "first")
    }

    @Test func `a server that stops answers those who are there, and nobody else`() throws {
        let site = try Site()
        let client = try Client(site)
        let request = try begin(.waiting, client, site)
        site.server.stopListening()
        #expect(throws: Client.Refused.self) { try Client(site) }
        site.reply("last", to: request)
        let answer = try client.read()
        #expect(answer.contains("Connection: close\r\n") && answer.hasSuffix("last"))
    }
}

/// Tests binding addresses and accepting connections.
@Suite struct ListeningTests {
    @Test func `IPv4 and IPv6 share a port, and a taken one is named`() throws {
        let first = try HTTPServer(listen: [PeerAddress(127, 0, 0, 1, port: 0)])
        let port = first.addresses[0].port
        do throws(HTTPError) {
            let second = try HTTPServer(listen: [PeerAddress(high: 0, low: 1, port: port)])
            #expect(second.addresses == [PeerAddress(high: 0, low: 1, port: port)])
        } catch {
            // A machine without IPv6.
            #expect(error.code == EADDRNOTAVAIL || error.code == EAFNOSUPPORT)
        }
        do throws(HTTPError) {
            _ = try HTTPServer(listen: first.addresses)
            Issue.record("two servers have one address")
        } catch {
            #expect(error.address == first.addresses[0])
            let expected = "Another program is already listening on 127.0.0.1:\(port)."
            #expect("\(error)".hasPrefix(expected))
        }
    }

    @Test func `an address of another machine is named`() {
        do throws(HTTPError) {
            // Reserved for documentation (RFC 5737).
            _ = try HTTPServer(listen: [PeerAddress(192, 0, 2, 1, port: 0)])
            Issue.record("listens at another machine's address")
        } catch {
            #expect("\(error)".hasPrefix("This machine has no address 192.0.2.1."))
        }
    }

    @Test func `a ring wakes the server`() throws {
        var server = try HTTPServer(listen: [PeerAddress(127, 0, 0, 1, port: 0)])
        for _ in 0..<3 {
            server.doorbell.ring()
            server.doorbell.ring()
            #expect(server.turn(until: .never, now: .origin).isEmpty)
        }
    }
}
