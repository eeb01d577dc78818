import TaskRunning
import Tasks
import Training
import Wire

extension CommandError {
    /// The error for a training run that can't go on, with the cause and what to do.
    init(_ error: TrainingError, of job: TrainingJob, _ state: TrainingState, usedPeers: Bool) {
        switch error {
        case .diverged: self.init(Self.divergence(of: job, state, usedPeers: usedPeers))
        case .unknownTokens:
            self.init("The examples have tokens that the model lacks. Import it again.")
        case .tasks(let failure): self.init(Self.sentence(for: failure))
        }
    }

    private static func divergence(of job: TrainingJob, _ state: TrainingState, usedPeers: Bool)
        -> String
    {
        guard let first = state.history.training.first, let last = state.history.training.last
        else {
            return "\(job.manifest.name) computes infinities on these examples before any "
                + "training. Try another file of the model."
        }
        var cause = "the activations or gradients overflow"
        if state.history.hasDiverged {
            cause = "the loss rose from \(lossText(first.loss)) to \(lossText(last.loss))"
        } else if state.history.hasEndedFarWorse, state.step == job.plan.stepCount {
            let losses = state.history.heldOut.map { lossText($0.loss) }
            cause = "the held-out loss rose from \(losses[0]) to \(losses[losses.count - 1])"
        }
        let rate = min(job.plan.settings.learningRate / 4, TrainingSettings().learningRate)
        return "Training diverged at step \(state.step): \(cause). Start again with a lower rate, "
            + "such as --learning-rate \(rate)."
            + (usedPeers ? " If you don't trust the nodes, add --check twice." : "")
    }

    /// Only a task that gave up ends a run in which this computer takes part.
    private static func sentence(for failure: TaskFailure) -> String {
        let cause: String
        switch failure {
        case .gaveUp(let reason):
            return "A task did not finish: \(reason). Shorter examples (--max-length) and a lower "
                + "--rank need less memory, and a node lends more with --memory."
        case .noWorker(.missingModel):
            cause =
                "No node both has the whole model and can train it. Add it to one with bored "
                + "pull, and update that node"
        case .noWorker(.unsupported):
            cause = "No node can train this model. Update one, or raise its --memory"
        case .noWorker(.busy), .noWorker(.forbidden):
            cause = "Every node is busy, in use or downloading the model. Raise --wait"
        case .noWorker: cause = "No node took the tasks. Check the mesh with bored health"
        case .noSecondWorker:
            cause = "No second node was available to confirm a result. Start another"
        case .noAgreement: cause = "The nodes disagree about a result. Try other nodes"
        }
        return cause + ", or leave out --peers-only. The same command then resumes."
    }
}
