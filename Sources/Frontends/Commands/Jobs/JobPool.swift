import Identity
import MeshNode
import Networking
import Primitives
import Runtime
import Service
import Store
import Tasks
import Tensors
import Workloads

/// Where a job runs: on this computer's threads or, once its owner has chosen a mesh, on that.
struct JobPool {
    let tasks: any TaskPool
    /// The mesh client that a job uses, the nodes that it contacts first, and the key that signs
    /// the job's module. Nil if the job runs on this computer.
    private let mesh: (service: AnswerService, peers: BootstrapPeers, publisher: PublicKey)?

    /// Opens the pool for a job's tasks. Throws if it is clear that nobody can run them.
    init(_ settings: Settings, as identity: borrowing ClientIdentity, for job: JobPlan) throws {
        let isAlone = settings.flag("alone")
        var wanted = try ServiceOptions.service(settings, as: identity, isAlone: isAlone)
        guard !isAlone, wanted.hasChosenMesh() || wanted.findNode()?.hasChosenMesh == true else {
            if let missing = WebAssemblyWorkload.missingRuntime {
                let other = isAlone ? "" : " To use other computers instead, give --peer or --join."
                throw CommandError("Cannot run the job here, because \(missing).\(other)")
            }
            if !isAlone { Console.note("(running on this computer, because no mesh was chosen)") }
            let context = WorkloadContext(store: wanted.store, kernels: wanted.loop.kernels)
            tasks = try LocalTaskPool(Workloads(context), threadCount: try settings.threadCount())
            mesh = nil
            return
        }
        let peers: BootstrapPeers
        do {
            peers = try ClientNode.contacts(settings, try settings.dataDirectory())
        } catch let error as CommandError {
            throw CommandError("\(error) To run the job on this computer, add --alone.")
        }
        wanted.loop.node.neighbourhoodLimit = Limits.jobWorkerCount
        wanted.contacts = peers.addresses
        wanted.findContacts = { [addresses = peers.addresses] in addresses }
        let service = try AnswerService(wanted)
        tasks = service.openTaskPool(
            for: job.base.program, signedBy: wanted.storeKeys, runsLocally: false)
        mesh = (service, peers, wanted.storeKeys.signingKey)
    }

    /// Cancels a job's unfinished tasks, and leaves the mesh if the job has joined one.
    func close() {
        tasks.close()
        mesh?.service.finish(waitsForWorkers: false)
    }

    /// The error for a job that no node takes, with the cause and what to do.
    func error(for refusal: TaskRefusal?) -> CommandError {
        guard let mesh else { return CommandError("This computer cannot run the job.") }
        let allow =
            "A node's owner can allow your jobs with bored node --jobs \(mesh.publisher), or with "
            + "--jobs fleet or --jobs any."
        let reason =
            switch refusal {
            case .forbidden: "No node allows this job. " + allow
            case .unsupported, .missingModel:
                "No node can run this job. A node needs the package bored-jobs, and has to be "
                    + "started with --jobs."
            case .busy:
                "Every node that would run this job is busy or in use. Try again later, or raise "
                    + "--wait."
            case .notAsked, nil:
                mesh.peers.addresses.prefix(3).allSatisfy { PortState(of: $0) == .closed }
                    ? ClientNode.nobodyAnswers(at: mesh.peers).description
                    : "No node of swarm '\(mesh.peers.swarm)' took this job. " + allow
            }
        return CommandError(reason + " To run the job on this computer, add --alone.")
    }
}
