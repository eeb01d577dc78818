import Accounting
import Devices
import Identity
import Platform
import Primitives
import Tensors
import Wire

/// Measures the CPU time and the traffic of accounting for one stage of a request. The baseline is
/// the matmuls of four 4-bit layers of a 1B model, and the activations that enter and leave them.
enum AccountingBench {
    private static let hiddenSize = 2_048
    private static let layerCount = 4
    /// The IP, UDP and session bytes around one small message, and those of its acknowledgment.
    private static let packetOverhead = 2 * 80

    static func run() {
        for (promptCount, responseCount) in [(32, 32), (512, 256)] {
            let steps =
                stride(from: 0, to: promptCount, by: 32).map { $0..<$0 + 32 }
                + (promptCount..<promptCount + responseCount).map { $0..<$0 + 1 }
            var byteCount = 0
            let keeping = best(of: 20) { byteCount = account(for: steps) }
            let computing =
                Double(promptCount / 32) * compute(rowCount: 32)
                + Double(responseCount) * compute(rowCount: 1)
            let shares = [ActivationFormat.f32, .q8].map { format in
                let rows = (promptCount + responseCount) * format.byteCount(of: hiddenSize)
                return decimal(100 * Double(byteCount) / Double(2 * rows), 2)
            }
            print(
                "accounting, \(promptCount) + \(responseCount) tokens: "
                    + "\(decimal(100 * keeping / computing, 2)) % of the compute time, "
                    + "\(shares[0]) % of the traffic in f32, \(shares[1]) % in q8")
        }
    }

    private static let clientKeys = NodeKeys.seeded(1)
    private static let record = NodeRecord(
        keys: stageKeys, sequence: 1, addresses: [], flags: .keepsAccounts)
    private static let stageKeys = NodeKeys.seeded(2)

    /// Runs both sides of a request's accounting, and returns the bytes that they sent.
    private static func account(for steps: [Range<Int>]) -> Int {
        let layer = LayerWork(weightCount: UInt64(12 * hiddenSize * hiddenSize))
        let (layers, swarm) = (Array(repeating: layer, count: layerCount), SwarmKey(name: "bench"))
        var (stage, client) = (StageAccounts(AccountingSettings()), ClientAccounts(seed: 1))
        var stageJournal = Journal(keys: stageKeys, member: stageKeys, swarm: swarm)
        var clientJournal = Journal(keys: clientKeys, member: clientKeys, swarm: swarm)
        var queue = MessageQueue(capacity: 8)
        var byteCount = 0
        let (request, id) = (StageAccounts.Request(client: clientKeys.id, number: 1), clientKeys.id)
        let seat = ClientAccounts.Stage(
            seat: 1, record: record, payee: record.id, layers: LayerRange(0, layerCount),
            firstStepIndex: 0, replayCount: 0)
        func deliver() {
            while let message = queue.next() {
                byteCount += message.bytes.count + packetOverhead
                guard message.recipient == id else {
                    stage.receive(message.bytes, from: id, payer: id, &stageJournal, at: .origin)
                    continue
                }
                client.receive(
                    message.bytes, from: record.id, &clientJournal, at: .origin, into: &queue)
            }
        }
        stage.open(request, seat: 1, payer: id, meter: WorkMeter(layers))
        client.open(1, customer: .owner, layers: layers)
        for (index, step) in steps.enumerated() {
            _ = stage.add(
                step, as: .step, stepIndex: index, of: request, &stageJournal, at: .origin,
                into: &queue)
            client.setChain([seat], of: 1)
            client.delivered(
                step, stepIndex: index, of: 1, provenSeats: [1], &clientJournal, at: .origin,
                into: &queue)
            deliver()
        }
        stage.close(request, isConnected: true, &stageJournal, at: .origin, into: &queue)
        deliver()
        precondition(stageJournal.counters.confirmedMilliunits == stageJournal.counters.milliunits)
        return byteCount
    }

    /// Returns the seconds that the matmuls of a stage's layers take for one step.
    private static func compute(rowCount: Int) -> Double {
        let matrix = PanelMatrix.random(.q4K, outputCount: 12 * hiddenSize, inputCount: hiddenSize)
        let x = FloatBuffer(count: rowCount * hiddenSize)
        var y = FloatBuffer(count: rowCount * matrix.outputCount)
        var scratch = ProductScratch(rowCount: rowCount, inputCount: hiddenSize)
        return Double(layerCount)
            * best(of: 20) {
                Kernels(level: .detected).multiply(
                    matrix, by: x, rowCount: rowCount, into: &y, scratch: &scratch,
                    pool: SerialFor())
            }
    }
}
