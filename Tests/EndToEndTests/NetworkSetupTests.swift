import Platform
import TestProcesses
import Testing

/// Runs the setups in `Scripts/integration/network-setups.py` that exercise sockets, routing tables
/// or router protocols, which tests in virtual time cannot cover.
@Suite(.routers)
struct NetworkSetupTests {
    private static let script =
        "/" + #filePath.split(separator: "/").dropLast(3).joined(separator: "/")
        + "/Scripts/integration/network-setups.py"

    @Test(arguments: [
        "slow-natpmp", "router-announces-restart", "pcp-after-crash", "nat64", "mtu-1100",
        "uplink-failover", "udp-blocked", "published-container-port", "public-on-ipv6-only",
        "dynamic-dns", "rendezvous-blocked",
    ])
    func `nodes work on a network as people have it`(setup: String) throws {
        try run(setup)
    }

    @Test(.portMapping)
    func `a port mapping follows the router to its new address`() throws {
        try run("mapped-address-changes")
    }

    @Test(.asRoot(if: Files.isDirectory("/usr/share/doc/python3-libtorrent"), "python3-libtorrent"))
    func `two homes find each other on the mainline DHT, also after both have moved`() throws {
        try run("rendezvous")
    }

    private func run(_ setup: String) throws {
        let run = try TestProcess.run(Self.script, [try BuiltProgram("bored").path, setup])
        #expect(run.code == 0, "\(run.output)")
    }
}
