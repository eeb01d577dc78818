package import Pipelines
package import Primitives

/// Progress of one of this node's own requests. The update goes to whoever opened the request: the
/// driver or the `Verifier`.
package enum RequestUpdate: Hashable, Sendable {
    case opened([StageAssignment])
    case waiting(missing: [LayerRange])
    case repaired([StageAssignment])
    case rewound
    case stepDone(Step)
    case generated(GenerationProgress)
    case failed(RequestEnd)

    /// The event that reports a request's progress to the program that opened the request.
    func event(for id: RequestID) -> NodeEvent {
        switch self {
        case .opened(let chain): .requestOpened(id, chain)
        case .waiting(let missing): .requestWaiting(id, missing: missing)
        case .repaired(let chain): .requestRepaired(id, chain)
        case .rewound: .requestRewound(id)
        case .stepDone(let step): .stepDone(step)
        case .generated(let progress): .generated(id, progress)
        case .failed(let end): .requestFailed(id, end)
        }
    }
}
