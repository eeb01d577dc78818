import Downloads
import Glibc
import Platform
import TestServer
import Testing

/// Tests a download that finds the files of an earlier or a running one.
struct PartialDownloadTests {
    // The digest is from sha256sum.
    private let file = HubServer.File(
        bytes: bytes(mebibytes: 1),
        digest: "b35730533db4752d741b6cffea72a0dc0009904bfc71482975c832819b6cfa66")
    private let place = "downloads/owner--name/name/m-Q8_0.gguf"

    @Test func `progress that an earlier release saved is resumed`() throws {
        let server = try HubServer(["m-Q8_0.gguf": file])
        let desk = try Desk(server.hub)
        let state = #"{"file":"\#(file.digest)","bytes":1048576,"received":[300000]}"# + "\n"
        desk.write(Array(state.utf8), to: place + ".state")
        let missing = [UInt8](repeating: 0, count: 748_576)
        desk.write(Array(file.bytes[..<300_000]) + missing, to: place + ".part")
        let model = try #require(desk.get("owner/name").model)
        let isWhole = Desk.read(model.path) == file.bytes
        #expect(isWhole)
        #expect(server.files.requests.map { $0.headers["range"] } == ["bytes=300000-1048575"])
        #expect(Files.list(Files.parent(of: model.path)) == ["m-Q8_0.gguf"])
    }

    @Test func `a file that another download has locked is left alone`() throws {
        let server = try HubServer(["m-Q8_0.gguf": file])
        let desk = try Desk(server.hub)
        desk.write([1, 2, 3], to: place + ".part")
        let lock = FileLock(try File("\(desk.path)/\(place).part", O_RDWR))
        let result = desk.get("owner/name")
        _ = consume lock
        #expect(result.error?.description.hasPrefix("Another process is downloading") == true)
        #expect(Desk.read("\(desk.path)/\(place).part") == [1, 2, 3])
        #expect(server.files.requests.isEmpty)
    }
}
