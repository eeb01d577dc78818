import Identity
import Platform
import Primitives
import Store
import TestHost
import TestProcesses
import Testing

struct CopiedDirectoryTests {
    private let scratch = Scratch()

    /// The node's ID on a computer with these permanent and random MAC addresses.
    private func id(_ permanent: [String], random: [String] = [], in name: String = "data") throws
        -> NodeID
    {
        let interfaces = scratch.path + "/net"
        Files.removeAll(interfaces)
        for (index, address) in (permanent + random).enumerated() {
            try Files.makeDirectory("\(interfaces)/eth\(index)/device")
            scratch.write(Array("\(address)\n".utf8), to: "net/eth\(index)/address")
            let kind = index < permanent.count ? "0\n" : "1\n"
            scratch.write(Array(kind.utf8), to: "net/eth\(index)/addr_assign_type")
        }
        return try DataDirectory("\(scratch.path)/\(name)").unsharedKeys(interfaces: interfaces)
            .keys.id
    }

    @Test func `a key outlasts an upgrade and changes of adapters, but not a cloned disk`() throws {
        let first = try DataDirectory(scratch.path + "/data").keys().id
        let later = try [id(["a1"]), id(["a1", "b2"]), id(["b2"]), id([], random: ["c3"])]
        #expect(Set(later) == [first])
        let clone = try id(["d4"])
        #expect(try clone != first && id(["d4"]) == clone)
    }

    @Test func `an empty key file is replaced`() throws {
        let first = try id([])
        Files.removeAll(scratch.path + "/data/key-origin")
        scratch.write([], to: "data/key")
        #expect(try id([]) != first)
    }

    @Test func `copied files get a new key, and the original keeps its own`() throws {
        let first = try id([])
        let copy = try DataDirectory(scratch.path + "/copy")
        for name in Files.list(scratch.path + "/data") {
            try Files.write(
                #require(scratch.read("data/" + name)), to: copy.file(name), mode: 0o600)
        }
        #expect(try id([], in: "copy") != first && id([]) == first)
    }
}
