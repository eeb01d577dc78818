import APIServer
import Chats
import Gateway
import Generating
import MeshNode
import TaskRunning
import Tasks
import Testing
import TextGeneration
import Workloads

/// Tests the status, field and code that API clients get for the client layer's errors.
struct ClientErrorTests {
    private func summary(_ error: GatewayError) -> String {
        "\(error.kind.status) \(error.parameter ?? "-") \(error.code ?? "-")"
    }

    @Test func `a failed generation has the status of its cause`() {
        func generation(_ error: AnswerError) -> RequestError {
            .generation(error, model: "m", hasPeers: true)
        }
        let quota = GatewayError(.busy(retryAfter: 9), "Used up.", code: "insufficient_quota")
        let table: [(RequestError, String)] = [
            (.unknownModel("x", available: [], isAlone: true), "404 model model_not_found"),
            (.noPeers, "503 - -"), (.encoder(model: "m"), "400 model -"),
            (.unusable("Damaged."), "500 - -"), (.overloaded(.prompts), "429 - -"),
            (.refused(quota), "429 - insufficient_quota"), (.shuttingDown, "503 - -"),
            (.invalid(.invalidSchema("No.")), "400 response_format -"),
            (
                generation(.promptTooLongForNodes(tokenCount: 9, limit: 8)),
                "400 messages context_length_exceeded"
            ),
            (generation(.request(.tooMany)), "429 - -"),
            (generation(.request(.disputed)), "503 - -"),
        ]
        for (error, expected) in table {
            #expect(summary(GatewayError(error)) == expected, "\(error)")
        }
    }

    @Test func `a failed embedding has the status of its cause`() {
        let table: [(SequenceError, String)] = [
            (.noModel(name: "x", .embedding), "404 model model_not_found"),
            (.emptyInput(index: 0), "400 input -"), (.notFinite(model: "m"), "500 - -"),
            (.tasks(.noAgreement, model: "m"), "503 - -"),
        ]
        for (error, expected) in table {
            #expect(summary(GatewayError(error)) == expected, "\(error)")
        }
    }
}
