import Identity
import Primitives
import Tasks
import TestVectors
import Testing

/// Compares task messages with those that Python computed from Protocol.md.
@Suite struct TaskVectorTests {
    @Test func `every message has its bytes`() throws {
        let vectors = try ByteVectors("tasks.json")
        let keys = NodeKeys(onlySigningWith: Bytes32(0..<UInt8(32)))
        let client = NodeID(Bytes32(repeatElement(1, count: 32)))
        let input = Blob(Array(0..<200))
        let digest = input.reference.digest
        let program = TaskProgram(kind: TaskKind(3), digest: digest)
        let task = TaskBundle(
            program: program, parameters: Array("parameters".utf8), inputs: [input])
        let result = TaskResult(
            status: 2, work: 1_000_000, log: Array("log".utf8), output: Array("output".utf8))
        #expect(try task.description.id.bytes == vectors["taskID"])
        #expect(try result.encoded == vectors["result"])
        #expect(try TaskResult(decoding: vectors["result"]) == result)
        let receipt = TaskReceipt(
            of: task.description, result: Blob(result.encoded).reference, keys: keys)
        let referral = BlobReferral(
            source: try NodeRecord(decoding: vectors["sourceRecord"]), partDigests: [digest])
        let messages: [String: TaskMessage] = [
            "askWorker": .askWorker(program, nil),
            "askWorkerSigned": .askWorker(
                program, ProgramSignature(of: program, for: client, by: keys)),
            "workerStatus": .workerStatus(program, refusal: nil, slotCount: 4),
            "workerRefuses": .workerStatus(program, refusal: .forbidden, slotCount: 0),
            "offerTask": .offerTask(ticket: 7, task.description),
            "askTask": .askTask(ticket: 7),
            "held": .taskStatus(ticket: 7, .held),
            "busy": .taskStatus(ticket: 7, .refused(.busy)),
            "gaveUp": .taskStatus(ticket: 7, .gaveUp("out of time")),
            "taskDone": .taskDone(ticket: 7, receipt),
            "closeTask": .closeTask(ticket: 7),
            "askBlob": .askBlob(ticket: 7, digest, offset: 0),
            "blobPart": .blobPart(ticket: 7, digest, offset: 0, input.bytes),
            "sharesBlobs": .sharesBlobs,
            "blobSource": .blobSource(ticket: 7, digest, window: 8, nil),
            "blobSourceReferral": .blobSource(ticket: 7, digest, window: 16, referral),
            "shareBlob": .shareBlob(ticket: 7, digest, peer: client),
            "blobProgress": .blobProgress(ticket: 7, digest, partCount: 1),
        ]
        for (name, message) in messages {
            #expect(try message.encoded == vectors[name], "\(name)")
            #expect(try TaskMessage(decoding: vectors[name]) == message, "\(name)")
        }
    }

    @Test(arguments: [0, 17])
    func `a window is between one and sixteen parts`(window: Int) {
        let message = TaskMessage.blobSource(
            ticket: 1, TaskRig.program.digest, window: window, nil)
        #expect(throws: WireError.self) { try TaskMessage(decoding: message.encoded) }
    }

    @Test func `a worker's reason can't control a terminal`() throws {
        let sent = TaskMessage.taskStatus(ticket: 1, .gaveUp("a\u{1B}[2J\nb"))
        let received = try TaskMessage(decoding: sent.encoded)
        #expect(received == .taskStatus(ticket: 1, .gaveUp("a?[2J?b")))
    }
}
