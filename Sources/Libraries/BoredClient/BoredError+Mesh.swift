import BoredInference
import Generating
import MeshNode
import Pipelines
import TaskRunning
import TextGeneration

extension BoredError.Code {
    init(_ error: RequestError) {
        self =
            switch error {
            case _ where error.isPromptTooLong: .promptTooLong
            case .unknownModel: .unknownModel
            case .encoder, .reranker: .invalidArgument
            case .invalid(let problem): BoredError(problem).code
            case .generation(.generation(let problem), _, _, _): BoredError(problem).code
            case .overloaded, .generation(.request(.tooMany), _, _, _): .busy
            case .generation(.request(.failed(.stageLost(let loss))), _, _, _)
            where loss.cause == .refused(.busy): .busy
            case .noPeers, .unavailable, .generation(.request, _, _, _): .unavailable
            case .unusable, .generation, .refused, .connectionFailed, .shuttingDown: .other
            }
    }

    init(_ error: SequenceError) {
        self =
            switch error {
            case .noModel: .unknownModel
            case .invalid(let problem): BoredError(problem).code
            case .inputTooLong: .promptTooLong
            case .wrongPurpose, .emptyInput: .invalidArgument
            case .tasks: .unavailable
            default: .other
            }
    }
}
