package import Gateway
import Platform
import Runtime
import Store
import Tasks
package import Workloads

extension ServiceSettings {
    /// Whether texts to embed or rerank may go to other computers. Like a prompt that this computer
    /// can answer, they stay until the owner has chosen a mesh. Tasks can't hide them, so they also
    /// stay with `--private`. This may read files.
    package var sharesInputs: Bool {
        !isAlone && privateLayerCount == .none
            && (hasChosenMesh() || findNode()?.hasChosenMesh == true)
    }

    /// Opens a task pool for an embedding or reranking job: on the mesh if the job's inputs may
    /// leave this computer, and otherwise on its own threads, with the weights already loaded.
    ///
    /// - Parameters:
    ///   - service: the mesh client, or nil if there is none.
    ///   - runsLocally: whether this computer is one of the workers of a job on the mesh.
    package func openPool(
        for model: OpenedSequenceModel, on service: AnswerService?, runsLocally: Bool = true
    ) throws(GatewayError) -> any TaskPool {
        if let service, sharesInputs {
            return service.openTaskPool(for: model.program, runsLocally: runsLocally)
        }
        do throws(SystemError) {
            return try LocalTaskPool(threadCount: loop.threadCount) { task, control in
                model.weights.run(task.description, control: control)
            }
        } catch {
            throw GatewayError(.failed, "Can't start the threads for the request: \(error)")
        }
    }
}
