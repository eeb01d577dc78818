// Asks the built-in model a question: in this process or, given a node's address, on its mesh.
//
//     swift run -c release hello "What is a mesh?" [ADDR:PORT [SWARM]]

import BoredClient
import BoredInference
import Foundation

let arguments = Array(CommandLine.arguments.dropFirst())
let prompt = Prompt.user(arguments.first ?? "What is a mesh?")
let options = GenerationOptions(maximumTokenCount: 40, seed: 7)

func show(_ text: String) { FileHandle.standardOutput.write(Data(text.utf8)) }

do {
    let library = try ModelLibrary()
    let response: Response
    if arguments.count < 2 {
        let model = try library.load(ModelLibrary.builtInModel)
        response = try model.generate(prompt, options: options) { show($0) }
    } else {
        let swarm = arguments.count > 2 ? arguments[2] : "public"
        let client = try MeshClient(peers: [arguments[1]], swarm: swarm, library: library)
        response = try await client.generate(prompt, options: options) { show($0) }
    }
    show("\n(tokens: \(response.tokenIDs.count), nodes: \(response.nodes.count))\n")
} catch {
    FileHandle.standardError.write(Data("\(error)\n".utf8))
    exit(1)
}
