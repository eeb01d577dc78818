import Downloads
import TestServer
import Testing

/// Tests when the `RateLimit` header, which Hugging Face sends with every response, delays a retry.
struct RateLimitTests {
    /// A delay of 400 s is too long to wait for, so a download that heeded it would not retry.
    @Test(arguments: [(502, "r=498"), (503, "r=0"), (429, "r=498")])
    func `a quota that is not the cause of an error does not delay the retry`(
        status: Int, remaining: String
    ) throws {
        let server = try TestServer { _ in
            TestServer.Reply(status, ["RateLimit: \"api\";\(remaining);t=400"])
        }
        let result = try Desk(server).get("owner/name")
        #expect(server.requests.count == 3)
        #expect(result.error?.description.contains("400 s") == false)
    }

    @Test func `the exhausted one of several quotas sets the delay`() throws {
        let header = #"RateLimit: "pages";r=7;t=900, "api";r=0;t=400"#
        let server = try TestServer { _ in TestServer.Reply(429, [header]) }
        let result = try Desk(server).get("owner/name")
        #expect(result.error?.description.contains("for 400 s") == true)
    }
}
