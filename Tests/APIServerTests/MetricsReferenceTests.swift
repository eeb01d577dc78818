import APIServer
import Engine
import Generating
import Glibc
import Identity
import MeshNode
import MeshSession
import Networking
import Platform
import Policies
import Primitives
import Runtime
import Sensors
import Testing
import Trust

/// Keeps docs/reference/metrics.md in step with the metrics that the program exports.
struct MetricsReferenceTests {
    /// The counters of every module of a node, grouped as `CounterBoard` groups them.
    private func moduleCounters() -> [ModuleCounters] {
        var random = SeededRandom(seed: 1)
        let keys = NodeKeys(
            signingSeed: Bytes32(random: &random), agreementSecret: Bytes32(random: &random),
            puzzleNonce: 0)
        var settings = NodeSettings(swarm: SwarmKey(name: "metrics"), firstSequence: 1)
        settings.puzzleBitCount = 0
        let node = Node(
            keys: keys, addresses: [], settings: settings, entropy: Bytes32(random: &random),
            seed: 1, at: .origin)
        var modules = node.metrics.modules
        modules.append(ModuleCounters("socket", DatagramSocket.Counters()))
        modules.append(PairingDesk().counters)
        modules.append(ModuleCounters("engine", EngineCounters()))
        return modules
    }

    /// The names of all metrics of `bored serve` and `bored node --metrics`.
    private func exportedNames() -> Set<String> {
        var text = MetricsText()
        ServiceMetrics().write(to: &text)
        BatchMetrics().write(to: &text, at: .origin)
        text.add(customers: [])
        text.add(images: ImageCounters())
        text.add(HealthReport())
        text.add(MemberStatus())
        text.add(CuratedCounters())
        text.add(Convictions())
        var energy = EnergyCounters()
        (energy.positions, energy.millijoules) = (1, 1)
        text.add(energy, price: 1)
        text.add(moduleCounters())
        return Set(
            text.text.split(separator: "\n").filter { $0.hasPrefix("# TYPE ") }
                .map { String($0.split(separator: " ")[2]) })
    }

    private func referencePage() throws -> String {
        // Resolve symbolic links, because some builds see the sources through one.
        let sources = unsafe realpath(#filePath, nil)
        defer { unsafe free(sources) }
        let own = try unsafe String(cString: #require(sources))
        let root = own.split(separator: "/").dropLast(3).joined(separator: "/")
        let bytes = try FileBytes.read("/\(root)/docs/reference/metrics.md")
        return String(decoding: bytes, as: UTF8.self)
    }

    @Test func `every exported metric has a row in the reference`() throws {
        let page = try referencePage()
        let exported = exportedNames()
        let missing = exported.filter { !page.contains("\n| `\($0)` |") }.sorted()
        #expect(exported.count > 100)
        #expect(missing == [])
    }

    @Test func `the reference names only metrics that are exported`() throws {
        let page = try referencePage()
        let names = page.matches(of: /bored_[a-z0-9_]+/).map { String($0.output) }
        let unknown = Set(names).subtracting(exportedNames()).sorted()
        #expect(unknown == [])
    }
}
