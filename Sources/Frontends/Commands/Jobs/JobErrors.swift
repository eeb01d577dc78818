import MeshSession
import Primitives
import Store
import TaskRunning
import Tasks

/// The nodes through which a job has joined the mesh, and the key that signs its module.
struct JobPeers {
    let bootstrap: BootstrapPeers
    let publisher: PublicKey
}

extension CommandError {
    /// The error for a job that can't go on, with the cause and what to do.
    ///
    /// - Parameter peers: Nil if the job runs on this computer.
    init(_ error: JobError, module: String, peers: JobPeers?) {
        switch error {
        case .invalid(let reason): self.init("Cannot run \(module): \(reason).")
        case .noSecondWorker:
            self.init(
                "No second node was available to confirm a result. Start another with --jobs, or "
                    + "accept unconfirmed results with --check none. The job then resumes.")
        case .noWorker(let refusal):
            let reason = peers.map {
                $0.reason(for: refusal) + " To run the job on this computer, add --alone."
            }
            self.init(reason ?? "This computer cannot run the job.")
        }
    }
}

extension JobError {
    /// Why a job that goes on has no node at the moment.
    var clause: String {
        self == .noSecondWorker
            ? "no second node is free to confirm a result" : "no node is free to run the job"
    }
}

extension JobPeers {
    fileprivate func reason(for refusal: TaskRefusal?) -> String {
        let allow =
            "A node's owner can allow your jobs with "
            + "\(Installation.command(setting: "--jobs \(publisher)")), or with --jobs fleet or "
            + "--jobs any. A policy with only_gateways allows only its gateways."
        return switch refusal {
        case .forbidden: "No node allows this job. " + allow
        case .unsupported, .missingModel:
            "No node can run this job. A node needs the package bored-jobs and a release as new as "
                + "this one, and has to be started with --jobs."
        case .busy:
            "Every node that would run this job is busy or in use. Try again later, or raise "
                + "--wait."
        case .notAsked, nil:
            bootstrap.silence() == .notRunning
                ? CommandError(noResponseFrom: bootstrap).description
                : "No node of swarm '\(bootstrap.swarm)' took this job. If they are in use, "
                    + "--detach waits for them. " + allow
        }
    }
}
