public import MeshSession
public import Platform
public import Primitives
import Runtime
public import Tasks
public import Trust
import Wire
public import Workloads

/// Chooses where a client's tasks run: on the mesh if their `Audience` allows it and the client has
/// a session, and otherwise on this computer's threads.
public final class TaskPools {
    /// How often a caller that waits for embedding or reranking tasks checks for cancellation and
    /// for new workers.
    public static let pollInterval = Interval.milliseconds(50)

    private let settings: ClientSettings
    private var session: SessionLink?
    private var customer = CustomerID.owner
    /// The session that `joinIfAllowed` has started.
    private var ownSession: SessionThread?

    /// Prepares to run tasks without a session, until `joinIfAllowed` starts one.
    public init(_ settings: ClientSettings) { self.settings = settings }

    /// Prepares to run tasks through a session that the caller owns.
    public init(sharing session: SessionLink, for customer: CustomerID = .owner) {
        self.customer = customer
        settings = session.settings
        self.session = session
    }

    /// The convictions that the session knows of, if there is one.
    public var convictions: Convictions { session?.convictions ?? Convictions() }

    /// Whether tasks may leave this computer. It may read files.
    public var mayUseMesh: Bool { settings.audience(of: .task) == .mesh }

    /// Joins the mesh if tasks may go there, and returns whether they may.
    ///
    /// - Parameter makeSettings: Finds the peers. It is not called for tasks that stay here.
    @discardableResult
    public func joinIfAllowed(_ makeSettings: () throws -> ClientSettings) throws -> Bool {
        guard mayUseMesh else { return false }
        ownSession = try SessionThread(try makeSettings())
        session = ownSession?.link
        return true
    }

    /// Leaves the mesh that `joinIfAllowed` has joined, in a process that is about to exit. The
    /// pools must be closed first.
    public func leave() { ownSession.take()?.finish(waitsForWorkers: false) }

    /// Opens the pool for a job that runs a WebAssembly module. On the mesh, the data directory's
    /// key vouches for the module, and only nodes run it, because their owners decide on that.
    public func open(for job: WebAssemblyTask) throws(SystemError) -> any TaskPool {
        let pool = session?.openPool(
            for: job.program, localWorker: .localNode, signedBy: settings.storeKeys)
        if let pool { return pool }
        let workload = WebAssemblyWorkload.local()
        return try LocalTaskPool(threadCount: settings.loop.threadCount) {
            workload.run($0, control: $1)
        }
    }

    /// Opens the pool for an embedding or reranking job. On this computer, it uses the weights that
    /// are already loaded.
    ///
    /// - Parameter isPeersOnly: Whether this process stays out of a job on the mesh.
    public func open(for model: OpenedSequenceModel, isPeersOnly: Bool = false)
        throws(SequenceError) -> any TaskPool
    {
        if let pool = openOnMesh(model.program, isPeersOnly: isPeersOnly) { return pool }
        do throws(SystemError) {
            return try LocalTaskPool(threadCount: settings.loop.threadCount) { task, control in
                model.weights.run(task.description, control: control)
            }
        } catch {
            throw .noThreads(error)
        }
    }

    /// Opens the pool for a training run, and decides which of its tasks get a second try here.
    ///
    /// - Parameter isPeersOnly: Whether this process stays out of a run on the mesh.
    public func open(for job: TrainingJob, isPeersOnly: Bool) throws(SystemError) -> TrainingWorkers
    {
        guard let pool = openOnMesh(job.program, isPeersOnly: isPeersOnly) else {
            return TrainingWorkers(try openLocal(), retry: .never, openLocalPool: openLocal)
        }
        session?.offerToCircle(job.manifest.digest)
        return TrainingWorkers(
            pool, retry: isPeersOnly ? .unusableOrDisputedResults : .always,
            openLocalPool: openLocal)
    }

    private func openOnMesh(_ program: TaskProgram, isPeersOnly: Bool) -> (any TaskPool)? {
        session?.openPool(
            for: program, localWorker: isPeersOnly ? .localNode : .thisProcess, customer: customer)
    }

    private func openLocal() throws(SystemError) -> any TaskPool {
        let context = WorkloadContext(store: settings.store, kernels: settings.loop.kernels)
        return try LocalTaskPool(Workloads(context), threadCount: settings.loop.threadCount)
    }
}
