import Discovery
import Networking
import Primitives
import TestProcesses
import Testing

/// Two machines on one cable find each other however it is configured, or say why not.
@Suite(.serialized, .addressTranslation)
struct OddNetworkTests {
    private let machines: Machines

    init() throws {
        machines = try Machines(["a", "b"], program: try BuiltProgram("bored").path)
        machines.isSociable = true
        // Without duplicate address detection, IPv6 addresses are usable at once.
        try setIPv6("accept_dad", 0)
    }

    private func shell(_ script: String, on machine: Int = 0) throws {
        try machines.run(machine, ["/bin/sh", "-ec", "PATH=$PATH:/usr/sbin\n" + script])
    }

    private func setIPv6(_ name: String, _ value: Int) throws {
        for machine in 0...1 {
            try shell("echo \(value) > /proc/sys/net/ipv6/conf/default/\(name)", on: machine)
        }
    }

    /// Connects the machines, and waits for the carrier, which the kernel reports with a delay.
    private func plug(_ one: String = "10.0.0.1/24", _ other: String = "10.0.0.2/24") throws {
        try machines.connect((0, "eth0", one), (1, "eth0", other))
        for machine in 0...1 {
            try eventually {
                (try? shell("ip link show eth0 | grep 'state UP'", on: machine)) != nil
            }
        }
    }

    /// Gives the first machine bridges with one port each, as a container engine does.
    private func addBridges(_ count: Int) throws {
        try shell(
            """
            for n in $(seq \(count)); do
                echo link add br$n up type bridge
                echo link add port$n up master br$n type veth peer name guest$n
                echo link set guest$n addrgenmode none
                echo link set guest$n up
                echo address add 172.20.$n.1/24 dev br$n
            done | ip -batch -
            """)
    }

    private func block(_ packets: String, hook: String) throws {
        let chain = "type filter hook \(hook) priority 0; \(packets) drop;"
        try shell("nft 'table inet wall { chain rules { \(chain) }; }'")
    }

    private func startNodes() throws {
        for machine in 0...1 { try machines.startNode(on: machine, ["--layers", "3"]) }
    }

    private func waitForLog(_ text: String) throws {
        try eventually(showing: machines.logs) { contents(ofLog: machines.log(0)).contains(text) }
    }

    private func wait(for problem: LocalNetwork.Problem) throws { try waitForLog(problem.sentence) }

    private func waitForMeeting() throws {
        try eventually(showing: machines.logs) {
            try machines.run(on: 1, ["health", "--here", "--data", machines.data(1)]).output
                .contains("nodes seen: 2")
        }
    }

    private func invitedAddresses() throws -> [PeerAddress] {
        let run = try machines.run(on: 0, ["invite", "--data", machines.data(0)])
        return try Invitation(in: run.output).addresses
    }

    @Test func `a prompt crosses a cable that has only IPv6 link-local addresses`() throws {
        try addBridges(2)
        try plug("fe80::1/64", "fe80::2/64")
        try startNodes()
        try machines.waitForAllLayers(knownTo: 0)
        #expect(try invitedAddresses().first?.isIPv6LinkLocal == true)
        let run = try machines.ask(on: 0, "What is a mesh?", ["--wait", "30", "--stats"])
        #expect(run.code == 0 && run.output.contains("layers 0-2, "), "\(run.output)")
    }

    @Test(arguments: ["10.0.1.2/24", "169.254.7.2/16", "fe80::2/64"])
    func `machines without a common subnet meet`(address: String) throws {
        try plug("10.0.0.1/24", address)
        try startNodes()
        try waitForMeeting()
    }

    @Test func `without IPv6 another subnet is reported, until aliases share one`() throws {
        try setIPv6("disable_ipv6", 1)
        try plug("10.0.0.1/25", "10.0.0.130/25")
        try shell("for name in all eth0; do echo 0 > /proc/sys/net/ipv4/conf/$name/rp_filter; done")
        try startNodes()
        try wait(for: .otherSubnet)
        for machine in 0...1 {
            try machines.ip(machine, "address add 10.9.\(machine).1/16 dev eth0 label eth0:1")
        }
        try waitForMeeting()
    }

    @Test(arguments: ["", "via 10.0.0.254", "dev vpn"])
    func `the LAN comes before twenty older bridges, whatever the default route`(
        defaultRoute: String
    ) throws {
        try addBridges(20)
        try machines.connect((0, "vpn", "10.8.0.1/32"), (1, "vpn", "10.8.0.2/32"))
        for machine in 0...1 { try machines.ip(machine, "link set vpn arp off multicast off") }
        try plug()
        if !defaultRoute.isEmpty { try machines.ip(0, "route add default " + defaultRoute) }
        try startNodes()
        try waitForMeeting()
        let first = try invitedAddresses().first { $0.host != "10.8.0.1" }
        #expect(first == PeerAddress(10, 0, 0, 1, port: 7_777))
        #expect(!machines.logs.contains(LocalNetwork.Problem.tooManyNetworks.sentence))
    }

    @Test func `too many networks of the same rank are reported`() throws {
        try addBridges(20)
        try machines.startNode(on: 0, [])
        try wait(for: .tooManyNetworks)
    }

    @Test func `listening only on IPv4 is reported on a link without it`() throws {
        try plug("fe80::1/64", "fe80::2/64")
        try machines.startNode(on: 0, ["--listen", "0.0.0.0:7777"])
        try wait(for: .notListening)
    }

    @Test func `an interface that appears late and is recreated is used`() throws {
        try machines.startNode(on: 0, [])
        try wait(for: .noNetwork)
        try plug()
        try waitForLog("discovery has resumed")
        try machines.ip(0, "link delete eth0")
        try plug()
        try machines.startNode(on: 1, [])
        try waitForMeeting()
    }

    @Test func `a node finds others while the mDNS port is taken, and then takes it`() throws {
        try plug()
        let options = ["--listen", "[::]:5353", "--no-local-discovery", "--data", machines.data(2)]
        let holder = try machines.start(0, [try BuiltProgram("bored").path, "node"] + options)
        try holder.wait(for: "listening")
        try startNodes()
        try wait(for: .portTaken)
        try waitForMeeting()
        holder.kill()
        try eventually(within: .seconds(60), showing: machines.logs) {
            contents(ofLog: machines.log(0)).contains("discovery has resumed")
        }
    }

    @Test func `an interface without multicast is reported until it has it`() throws {
        try plug()
        try machines.ip(0, "link set eth0 multicast off")
        try startNodes()
        try wait(for: .noMulticast)
        try machines.ip(0, "link set eth0 multicast on")
        try waitForMeeting()
    }

    @Test(arguments: ["input", "output"])
    func `a firewall against mDNS is reported until it is opened`(hook: String) throws {
        try plug()
        try block("udp dport 5353", hook: hook)
        try startNodes()
        try wait(for: .firewall)
        try shell("nft delete table inet wall")
        try waitForLog("discovery has resumed")
        try waitForMeeting()
    }

    @Test func `a found node that does not connect is reported, even while a client does`() throws {
        try plug()
        try block("iif eth0 udp dport 7777", hook: "input")
        try machines.startNode(on: 0, [])
        try machines.waitForLayers(on: 0)
        let client = try machines.begin(on: 0, "Hi", ["--model", "other", "--wait", "60"])
        defer { client.kill() }
        try machines.startNode(on: 1, [])
        try wait(for: .noConnection)
    }
}
