import TestProcesses
import Testing

/// Verifies the lab's routers, which other tests rely on.
@Suite(.routers)
struct RouterTests {
    /// A kind of router, and the behavior that outside hosts should observe through it.
    struct Kind: CustomTestStringConvertible, Sendable {
        let place: String
        let found: [String]
        var testDescription: String { place }

        init(_ place: String, _ found: String...) {
            self.place = place
            self.found = found
        }
    }

    @Test(
        arguments: [
            Kind("open", "IPv4; seen with own address; lets in anybody; routers 0"),
            Kind("cone", "IPv4; seen with one port for all; lets in answers; routers 1"),
            Kind("full-cone", "IPv4; seen with one port for all; lets in anybody; routers 1"),
            Kind("symmetric", "IPv4; seen with a port for each; lets in answers; routers 1"),
            Kind("carrier", "IPv4; seen with one port for all; lets in answers; routers 2"),
            Kind("firewall", "IPv4; seen with own address; lets in answers; routers 1"),
            Kind("ipv6", "IPv6; seen with own address; lets in answers; routers 1"),
            Kind(
                "symmetric+ipv6", "IPv4; seen with a port for each; lets in answers; routers 1",
                "IPv6; seen with own address; lets in answers; routers 1"),
        ])
    func `each kind of router is what it says`(kind: Kind) throws {
        let machines = try Machines(places: ["home=\(kind.place)"], program: "")
        let found = try machines.change("prove", "home").split(separator: "\n")
        #expect(found.map(String.init) == kind.found.map { "home; " + $0 })
    }

    @Test func `only a router of the kind 30s forgets a peer after half a minute`() throws {
        let machines = try Machines(places: ["brief=cone+30s", "usual=cone"], program: "")
        let found = try machines.change("prove", "--silences", "25,33").split(separator: "\n")
        #expect(
            found.map { $0.split(separator: ";").suffix(2).joined() } == [
                " 25 s open 33 s shut", " 25 s open 33 s open",
            ])
    }

    @Test func `a home has one outer address for its machines, until the router restarts`() throws {
        let machines = try Machines(places: ["anna=cone:2"], program: "")
        let old = machines.outside(of: "anna")
        #expect(machines.outside(of: "anna2") == old)
        let new = try machines.change("renumber", "anna")
        #expect(!new.hasPrefix(old))
        #expect(try machines.change("prove", "anna").contains("one port for all"))
    }

    @Test func `a cable that is cut carries nothing until it is joined`() throws {
        let machines = try Machines(places: ["anna=cone"], program: "")
        try machines.change("cut", "anna")
        #expect(throws: (any Error).self) { try machines.change("prove", "anna") }
        try machines.change("join", "anna")
        #expect(try machines.change("prove", "anna").contains("lets in answers"))
    }
}
