import Downloads
import Glibc
import Synchronization
import TestFigures
import TestServer
import Testing

/// End-to-end downloads with libcurl from loopback servers.
@Suite(.serialized) struct DownloadTests {
    // The digests are from sha256sum and git hash-object.
    private static let large = HubServer.File(
        bytes: bytes(mebibytes: 40),
        digest: "2f8de3cdc96e1ff2bf66426d4d6163d229af3903243aa06d8bd9a8e34d9eff9c")
    private static let medium = HubServer.File(
        bytes: bytes(mebibytes: 1),
        digest: "b35730533db4752d741b6cffea72a0dc0009904bfc71482975c832819b6cfa66")
    private static let small = HubServer.File(
        bytes: Array("{\"a\": 1}\n".utf8), digest: "cb5b2f69babc53f9145b45ad20b9a075d48717ef")
    private static let name = "owner/name"
    private static let file = "m-Q8_0.gguf"

    private func expectWhole(
        _ result: Desk.Result, _ comment: String = "", _ file: HubServer.File = large
    ) {
        #expect(result.error == nil, "\(comment) \(result.error?.description ?? "")")
        let isWhole = result.model.map { Desk.read($0.path) == file.bytes }
        #expect(isWhole == true, "\(comment)")
    }

    @Test(.slow) func `a file comes in parts, and the token stays with the hub`() throws {
        let server = try HubServer([Self.file: Self.large])
        let desk = try Desk(server.hub)
        desk.environment["HF_TOKEN"] = "secret"
        let result = desk.get(Self.name)
        expectWhole(result)
        let parts = Set(server.files.requests.compactMap { $0.headers["range"] })
        #expect(parts.count == 3 && server.files.requests.count == 3)
        #expect(server.hub.requests.allSatisfy { $0.headers["authorization"] == "Bearer secret" })
        #expect(server.files.requests.allSatisfy { $0.headers["authorization"] == nil })
        result.model?.remove()
        #expect(Desk.run("/usr/bin/test", ["-e", desk.path + "/downloads"]) != 0)
    }

    @Test func `a folder comes with every file checked by its own hash`() throws {
        let server = try HubServer([
            "config.json": Self.small, "model.safetensors": Self.large, "notes.txt": Self.small,
        ])
        let desk = try Desk(server.hub)
        let model = try #require(desk.get(Self.name).model)
        #expect(Desk.read(model.path + "/config.json") == Self.small.bytes)
        #expect(Desk.read(model.path + "/model.safetensors") == Self.large.bytes)
        #expect(Desk.read(model.path + "/notes.txt").isEmpty)
        #expect(model.path.hasSuffix("/name"))
    }

    @Test func `several connections that are told to wait say so once`() throws {
        let server = try HubServer([Self.file: Self.large]) { _, count in
            count <= 3 ? TestServer.Reply(429, [#"RateLimit: "resolvers";r=0;t=2"#]) : nil
        }
        let desk = try Desk(server.hub)
        let result = desk.get(Self.name)
        expectWhole(result)
        #expect(result.notes.count { $0.contains("Retrying in 2 s") } == 1, "\(result.notes)")
    }

    @Test func `cut connections and faults of a server cost only time`() throws {
        let large = Self.large
        let server = try HubServer([Self.file: large]) { request, count in
            switch count {
            case 1, 4:
                var reply = TestServer.Reply.file(large.bytes, for: request)
                reply.byteCountMaximum = 3_000_000
                return reply
            case 2: return TestServer.Reply(503)
            case 3: return TestServer.Reply(429, ["Retry-After: 1"])
            default: return nil
            }
        }
        let desk = try Desk(server.hub)
        expectWhole(desk.get(Self.name))
        // Bytes received before an interruption are not requested again.
        let starts = server.files.requests.compactMap { $0.range(of: 40 << 20)?.lowerBound }
        #expect(starts.contains { $0 % (16 << 20) != 0 })
    }

    @Test func `a stopped download goes on where it was`() throws {
        let large = Self.large
        let isSlow = Atomic<Bool>(true)
        let server = try HubServer([Self.file: large]) { request, _ in
            guard isSlow.load(ordering: .relaxed) else { return nil }
            var reply = TestServer.Reply.file(large.bytes, for: request)
            reply.pauseMicroseconds = 2_000
            return reply
        }
        let desk = try Desk(server.hub)
        var byteCount = 0
        let stopped = desk.get(Self.name) { progress in
            byteCount = progress.byteCount
            return byteCount < 10_000_000
        }
        #expect(stopped.error?.description.contains("again to resume") == true)
        #expect(Desk.read(desk.path + "/downloads/owner--name/name/" + Self.file).isEmpty)
        isSlow.store(false, ordering: .relaxed)
        var first: Int?
        expectWhole(
            desk.get(Self.name) { progress in
                first = first ?? progress.byteCount
                return true
            })
        #expect(first ?? 0 >= byteCount && byteCount > 0)
    }

    @Test func `wrong bytes never get the file's name`() throws {
        var wrong = Self.large
        wrong.bytes[30_000_000] ^= 1
        let server = try HubServer([Self.file: wrong])
        let desk = try Desk(server.hub)
        let result = desk.get(Self.name)
        #expect(result.error?.description.contains("doesn't match its checksum") == true)
        #expect(Desk.read(desk.path + "/downloads/owner--name/name/" + Self.file).isEmpty)
        // The corrupt bytes are not left for the next run.
        let good = try HubServer([Self.file: Self.large])
        desk.environment["HF_ENDPOINT"] = good.hub.address
        expectWhole(desk.get(Self.name))
    }

    @Test func `a server without parts gives the whole file at once`() throws {
        let large = Self.large
        let server = try HubServer([Self.file: large]) { _, _ in
            TestServer.Reply(200, [], large.bytes)
        }
        let desk = try Desk(server.hub)
        expectWhole(desk.get(Self.name))
    }

    @Test func `a file of its own is fetched from any address, and not mixed with a newer one`()
        throws
    {
        let large = Self.large
        let count = Atomic<Int>(0)
        let server = try TestServer { request in
            // The later requests see a newer file.
            let version = count.add(1, ordering: .relaxed).newValue > 2 ? "new" : "old"
            if let wanted = request.headers["if-range"], wanted != "\"\(version)\"" {
                return TestServer.Reply(200, ["ETag: \"\(version)\""], large.bytes)
            }
            return .file(large.bytes, for: request, ["ETag: \"\(version)\""])
        }
        let desk = try Desk()
        let changed = desk.get(server.address + "/files/model.gguf")
        #expect(changed.error?.description.contains("has changed") == true)
        expectWhole(desk.get(server.address + "/files/model.gguf"))
    }

    @Test func `copies of other tools are used, and stay`() throws {
        let server = try HubServer([Self.file: Self.medium])
        for place in [
            "home/.cache/huggingface/hub/models--owner--name/blobs/" + Self.medium.digest,
            "home/.ollama/models/blobs/sha256-" + Self.medium.digest,
            "home/.lmstudio/models/owner/name/" + Self.file,
        ] {
            let desk = try Desk(server.hub)
            desk.write(Self.medium.bytes, to: place)
            let result = desk.get(Self.name)
            expectWhole(result, place, Self.medium)
            #expect(result.notes.contains { $0.contains(place) })
            result.model?.remove()
            #expect(Desk.read(desk.path + "/" + place) == Self.medium.bytes)
        }
        #expect(server.files.requests.isEmpty)
        // A corrupt copy is not used.
        let desk = try Desk(server.hub)
        var wrong = Self.medium.bytes
        wrong[5] ^= 1
        desk.write(wrong, to: "home/.ollama/models/blobs/sha256-" + Self.medium.digest)
        expectWhole(desk.get(Self.name), "damaged", Self.medium)
        #expect(!server.files.requests.isEmpty)
    }

    @Test func `without the hub its cache is enough`() throws {
        let desk = try Desk()
        let cache = "home/.cache/huggingface/hub/models--owner--name"
        desk.write(Self.medium.bytes, to: cache + "/blobs/" + Self.medium.digest)
        desk.write(Array("abc".utf8), to: cache + "/refs/main")
        desk.write([], to: cache + "/snapshots/abc/empty")
        Desk.run(
            "/bin/ln",
            [
                "-s", "../../blobs/" + Self.medium.digest,
                "\(desk.path)/\(cache)/snapshots/abc/\(Self.file)",
            ])
        let silent = try BoundSocket()
        for (name, value) in [("HF_HUB_OFFLINE", "1"), ("HF_ENDPOINT", silent.address)] {
            desk.environment[name] = value
            expectWhole(desk.get(Self.name), name, Self.medium)
            desk.environment[name] = nil
        }
        desk.environment["HF_HUB_OFFLINE"] = "1"
        let other = desk.get("owner/other")
        #expect(other.error?.description.contains("HF_HUB_OFFLINE") == true)
    }
}
