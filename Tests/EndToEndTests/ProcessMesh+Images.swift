import Foundation
import JSON
import TestModels
import TestProcesses
import Testing

/// Helpers for the tests that show pictures to the tiny random vision models.
extension ProcessMesh {
    static let visionFolder = ReferenceModels.folder + "/vision/"

    /// The path of the reference picture `wide` or `tall`.
    static func picture(_ name: String) -> String { visionFolder + "pictures/\(name).png" }

    /// A picture's file in base64, optionally changed first.
    static func base64(_ name: String, _ change: (inout [UInt8]) -> Void = { _ in }) throws
        -> String
    {
        var bytes = try ReferenceModels.bytes("vision/pictures/\(name).png")
        change(&bytes)
        return Data(bytes).base64EncodedString()
    }

    /// A picture as a content part of OpenAI's chat API.
    static func imagePart(_ base64: String) -> String {
        #"{"type":"image_url","image_url":{"url":"data:image/png;base64,\#(base64)"}}"#
    }

    /// Imports the tiny vision model of a family, under that family's name.
    func importVisionModel(_ name: String = "smolvlm", into folder: String? = nil) throws {
        let path = Self.visionFolder + name + "/hf"
        let run = try run(["model", "import", path, "--name", name, "--data", folder ?? clientData])
        try #require(run.code == 0, "\(run.output)")
    }

    /// The final JSON line of a greedy `bored prompt --alone` of six tokens.
    func greedy(_ arguments: [String], model: String = "smolvlm") throws -> JSONValue {
        let options = ["--model", model, "--temperature", "0", "--max-tokens", "6", "--json"]
        let run = try run(["prompt", "--alone", "--data", clientData] + options + arguments)
        let line = run.output.split(separator: "\n").last { $0.hasPrefix("{") }
        return try JSONValue(parsing: Array(try #require(line, "\(run.output)").utf8))
    }
}
