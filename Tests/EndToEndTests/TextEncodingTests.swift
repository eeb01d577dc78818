import Foundation
import Store
import TestProcesses
import Testing

/// Tests how the encoding of a text file without a byte order mark is detected.
@Suite(.built("bored")) struct TextEncodingTests {
    @Test func `a zero byte does not make UTF-16 of a text, and UTF-16 is still read`() throws {
        let mesh = try ProcessMesh(named: "encoding")
        let path = try DataDirectory(mesh.clientData).path + "/text"
        func ids(_ bytes: [UInt8]) throws -> String {
            try Data(bytes).write(to: URL(filePath: path))
            let run = try mesh.run([
                "model", "tokenize", "boredling", "--file", path, "--json", "--data",
                mesh.clientData,
            ])
            return try #require(run.field("ids"), "\(run.output)")
        }
        for text in ["a\0mesh is a group of computers", "\0a mesh", "a\0b\0café au lait"] {
            #expect(try ids(Array(text.utf8)) == ids([0xEF, 0xBB, 0xBF] + text.utf8))
        }
        for text in ["Hi", "A mesh is a group of computers.", "A привет", "A 日本語の文章"] {
            let lowFirst = text.utf16.flatMap { [UInt8($0 & 0xFF), UInt8($0 >> 8)] }
            let highFirst = text.utf16.flatMap { [UInt8($0 >> 8), UInt8($0 & 0xFF)] }
            let right = try ids(Array(text.utf8))
            #expect(try ids(lowFirst) == right && ids(highFirst) == right)
        }
    }
}
