import Identity
import MeshNode
import Primitives
import TestFigures
import TestNetwork
import Testing
import Wire

/// Tests the crawl behind `bored health --all` in virtual time.
@Suite struct SurveyTests {
    private var survey = Survey(answered: [MeshSketch.id(1)], at: .origin)
    private let id = MeshSketch.id

    private func record(_ number: Int) -> NodeRecord {
        MeshSketch.record(
            number, at: number < 256 ? nil : PeerAddress(10, 0, 0, 1, port: UInt16(number)))
    }

    private func state(_ number: Int, sequence: UInt64 = 1) -> SignedState {
        SignedState(
            NodeState(id: id(number), sequence: sequence), record: record(number),
            keys: MeshSketch.keys(number))
    }

    private mutating func next(at milliseconds: Int, isConnected: Bool = false) -> [SurveyQuery] {
        survey.next(at: .origin + .milliseconds(milliseconds)) { _ in isConnected }
    }

    @Test mutating func `each node is dialed and asked once, unless it has answered already`() {
        survey.take([state(1), state(2)])
        let queries = [
            next(at: 0), next(at: 20, isConnected: true), next(at: 40, isConnected: true),
        ]
        #expect(queries == [[.dial(MeshSketch.record(2))], [.knownStates(of: id(2))], []])
        #expect(!survey.isDone)
        survey.statesArrived(from: id(2))
        let last = next(at: 60, isConnected: true)
        #expect(last.isEmpty && survey.isDone)
    }

    @Test mutating func `a silent node is redialed until its timeout, and stays in the results`() {
        survey.take([state(2)])
        let queries = [0, 749, 750, 1_500, 3_000].map { next(at: $0) }
        let again = [SurveyQuery.redial(id(2))]
        #expect(queries == [[.dial(MeshSketch.record(2))], [], again, again, []])
        #expect(survey.isDone && survey.states == [state(2)])
    }

    @Test mutating func `a reply makes room for one more concurrent query`() {
        survey.take((2..<100).map { state($0) })
        let first = next(at: 0)
        #expect(first.count == Limits.surveyAskCount)
        if case .dial(let record) = first[0] { survey.statesArrived(from: record.id) }
        let second = next(at: 20)
        #expect(second.count == 1 && !first.contains(second[0]))
    }

    @Test mutating func `a survey for a collection asks more than 4,096 nodes, however slow`() {
        survey = Survey(answered: [], nodeLimit: 100_000, at: .origin)
        survey.take((1...5_000).map { state($0) })
        var (dialed, milliseconds) = (0, 0)
        while !survey.isDone {
            for case .dial(let record) in next(at: milliseconds) {
                survey.statesArrived(from: record.id)
                dialed += 1
            }
            milliseconds += 2_000
        }
        #expect(dialed == 5_000 && survey.states.count == 5_000)
        #expect(.milliseconds(milliseconds) > Limits.surveyTime)
    }

    @Test mutating func `the newest state of a node is kept`() {
        survey.take([2, 3, 1].map { state(2, sequence: $0) })
        #expect(survey.states == [state(2, sequence: 3)])
    }

    @Test mutating func `a survey ends at its deadline, even with queries open`() {
        survey.take([state(2)])
        _ = next(at: Int(Limits.surveyTime.milliseconds) - 1)
        #expect(!survey.isDone && survey.nextDeadline == .origin + Limits.surveyTime)
        _ = next(at: Int(Limits.surveyTime.milliseconds))
        #expect(survey.isDone)
    }

    @Test(.slow) func `a survey finds the nodes beyond one neighborhood, although one has died`() {
        let network = NodeNetwork()
        var nodes: [Peer] = []
        for number in UInt8(1)...20 {
            let contact = nodes.suffix(1).map(\.address)
            nodes.append(network.add(number, meeting: contact) { $0.neighbourhoodLimit = 8 })
        }
        network.run(for: .seconds(10))
        let client = network.add(99, meeting: [nodes[0].address], flags: .transient) {
            ($0.neighbourhoodLimit, $0.isObserver) = (Limits.surveyNodeCount, true)
        }
        while client.answered.isEmpty, network.now < .origin + .seconds(120) {
            network.run(for: .milliseconds(5))
        }
        let knownCount = client.node.knownStates.count
        #expect((1..<nodes.count).contains(knownCount))
        network.remove(nodes[10])
        let start = network.now
        var survey = Survey(answered: client.answered, at: start)
        while !survey.isDone {
            for query in client.node.queries(for: &survey, at: network.now) {
                network.with(client) { $0.send(query, at: network.now, into: &$1) }
            }
            network.run(for: Survey.pollInterval)
            for peer in client.answered { survey.statesArrived(from: peer) }
        }
        #expect(survey.states.map(\.state.id) == nodes.map(\.id).sorted())
        #expect(network.now.since(start) < Limits.surveyAnswerTime * 2)
    }
}
