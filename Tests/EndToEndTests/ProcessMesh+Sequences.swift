import Platform
import Primitives
import Store
import TestProcesses
import Testing

extension ProcessMesh {
    /// Imports a tiny embedding model named `vectors` into data directories, and optionally a tiny
    /// reranker named `ranker`.
    func importSequenceModels(into folders: [String], withReranker: Bool = true) throws {
        for name in withReranker ? ["vectors", "ranker"] : ["vectors"] {
            let file = TinyModelFile(layerCount: 1, isEncoder: true, isReranker: name == "ranker")
            let path = try file.write(in: self)
            for folder in folders {
                let run = try run(["model", "import", path, "--name", name, "--data", folder])
                try #require(run.code == 0, "\(run.output)")
            }
        }
    }

    /// Writes a text file into the client's data directory, and returns its path.
    func clientFile(_ name: String, _ text: String) throws -> String {
        let path = clientData + "/" + name
        try Files.write(Array(text.utf8), to: path, mode: 0o600)
        return path
    }

    /// Distinct texts of varying length, to embed or rerank.
    static func passages(_ count: Int) -> [String] {
        (0..<count).map { "Passage \($0)" + String(repeating: " and on", count: $0 % 5) }
    }
}
