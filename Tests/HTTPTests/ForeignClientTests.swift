import Glibc
import HTTP
import Testing

/// Runs a program against the server and returns its output. Each response contains the request's
/// method and body length.
private func run(_ command: String, with site: Site, requestCount: Int) throws -> String {
    // The command contains no outside input.
    guard let program = unsafe popen(command, "r") else { throw Site.Missing(what: command) }
    defer { unsafe pclose(program) }
    for _ in 0..<requestCount {
        let request = try site.request()
        site.reply("\(request.method) \(request.body.count)", to: request)
    }
    let output = unsafe fileno(program)
    _ = fcntl(output, F_SETFL, O_NONBLOCK)
    var text: [UInt8] = []
    return try site.wait(for: "the end of \(command)") {
        var bytes = [UInt8](repeating: 0, count: 4_096)
        // The length passed is the array's.
        let count = unsafe read(output, &bytes, bytes.count)
        text += bytes[..<max(0, count)]
        return count == 0 ? String(decoding: text, as: UTF8.self) : nil
    }
}

/// Whether a program can be started.
private func exists(_ program: String) -> Bool {
    unsafe system("command -v \(program) > /dev/null") == 0
}

/// Tests the server with third-party HTTP clients.
@Suite struct ForeignClientTests {
    @Test(.enabled(if: exists("curl"), "needs curl: sudo apt-get install curl"))
    func `curl waits for leave to send a long body`() throws {
        let site = try Site()
        let output = try run(
            "head -c 3000000 /dev/zero | curl -sS --noproxy '*' --max-time 20 -D - "
                + "-H 'Expect: 100-continue' --data-binary @- http://127.0.0.1:\(site.port)/",
            with: site, requestCount: 1)
        #expect(output.hasPrefix("HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\n"))
        #expect(output.hasSuffix("\r\n\r\nPOST 3000000"))
    }

    @Test(.enabled(if: exists("python3"), "needs Python: sudo apt-get install python3"))
    func `Python keeps its connection, and sends a body of unknown length`() throws {
        let site = try Site()
        let script = """
            import http.client
            connection = http.client.HTTPConnection('127.0.0.1', \(site.port), timeout=20)
            for method, body in [('POST', iter([b'abc', b'de'])), ('PUT', b'abc'), ('GET', None)]:
                connection.request(method, '/', body)
                print(connection.getresponse().read().decode())
            """
        let output = try run("python3 -c \"\(script)\"", with: site, requestCount: 3)
        #expect(output == "POST 5\nPUT 3\nGET 0\n")
    }
}
