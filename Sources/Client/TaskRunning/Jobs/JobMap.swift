public import JSON
import Primitives

/// The state of a job's tasks as a bounded row of cells, which the web UI draws as a grid. In a
/// large job, consecutive tasks share a cell.
public struct JobMap {
    private struct Cell {
        var doneCount = 0
        var runningCount = 0
        var hasFailed = false
        /// The letter of whoever finished the latest task in a cell of a job's map.
        var finisher: Character = "="
    }

    public let tasksPerCell: Int
    /// The first few nodes that finished tasks of a job, and how many each finished.
    public private(set) var workers: [(name: String, doneCount: Int)] = []
    private let indexes: JobIndexes
    private var cells: [Cell]

    public init(_ indexes: JobIndexes) {
        self.indexes = indexes
        tasksPerCell = (indexes.count - 1) / Limits.jobMapCellCount + 1
        cells = Array(repeating: Cell(), count: (indexes.count - 1) / tasksPerCell + 1)
    }

    /// Marks a task of a job's map as finished by an earlier run.
    public mutating func addResumed(_ index: Int) { change(index) { $0.doneCount += 1 } }

    /// Marks the first tasks of a job's map as finished by an earlier run.
    public mutating func addResumed(first count: Int) {
        for place in cells.indices {
            cells[place].doneCount = max(0, min(tasksPerCell, count - place * tasksPerCell))
        }
    }

    public mutating func start(_ index: Int) { change(index) { $0.runningCount += 1 } }

    public mutating func fail(_ index: Int) {
        change(index) { ($0.runningCount, $0.hasFailed) = ($0.runningCount - 1, true) }
    }

    public mutating func finish(_ index: Int, by worker: String) {
        if workers.count < Limits.jobMapWorkerCount, !workers.contains(where: { $0.name == worker })
        {
            workers.append((worker, 0))
        }
        var letter: Character = "*"
        if let place = workers.firstIndex(where: { $0.name == worker }) {
            workers[place].doneCount += 1
            letter = Character(String(place))
        }
        change(index) { cell in
            cell.runningCount -= 1
            cell.doneCount += 1
            cell.finisher = letter
        }
    }

    /// A job's map with one character per cell: `.` waiting, `>` running, `!` failed, `=` finished
    /// by an earlier run, a digit for a worker's place in `workers`, or `*` for any other worker.
    public var text: String {
        String(
            cells.enumerated().map { place, cell -> Character in
                let size = min(tasksPerCell, indexes.count - place * tasksPerCell)
                if cell.hasFailed { return "!" }
                if cell.runningCount > 0 { return ">" }
                return cell.doneCount >= size ? cell.finisher : "."
            })
    }

    /// The fields of a job's status from which the web UI draws its map.
    public var fields: JSONLine {
        var line = JSONLine()
        line.add("tasksPerCell", tasksPerCell)
        line.add("cells", text)
        let objects = workers.map { worker in
            var object = JSONLine()
            object.add("name", worker.name)
            object.add("doneCount", worker.doneCount)
            return object
        }
        line.add("workers", objects)
        return line
    }

    private mutating func change(_ index: Int, _ body: (inout Cell) -> Void) {
        if let position = indexes.position(of: index) { body(&cells[position / tasksPerCell]) }
    }
}
