import TestHost
import Checkpoints
import Foundation
import Identity
import Platform
import Primitives
import Store
import Tensors
import TestModels
import Testing
import TextGeneration
import Transformers
import Wire

struct ModelImportTests {
    private let scratch = Scratch()

    @Test(.reference) func `a model imported twice is the same model, in either format`() throws {
        let checkpoint = try ModelFiles.open(
            ReferenceModels.folder + "/stories260K/stories260K-F32.gguf")
        let store = ModelStore(path: scratch.path + "/a")
        var steps: [Int] = []
        let signed = try store.importModel(checkpoint, name: "stories", keys: .seeded(1)) {
            steps.append($0.finishedPieceCount)
        }
        let again = try ModelStore(path: scratch.path + "/b").importModel(
            checkpoint, name: "stories", keys: .seeded(2))
        #expect(again.manifest == signed.manifest)
        #expect(again.publisher != signed.publisher)
        #expect(signed.isAuthentic(suite: .sodium))
        #expect(steps == Array(1...signed.manifest.pieces.count))
        let model = try #require(store.model(signed.manifest.digest))
        #expect(model.hasAllPieces)
        // The stored pieces equal the in-memory ones and form a working model.
        let pieces = try ModelStore.pieces(of: checkpoint)
        #expect(
            try ModelStore.manifest(of: checkpoint, name: "stories", pieces: pieces)
                == signed.manifest)
        let shape = try ModelShape(decoding: signed.manifest.shape)
        let weights = try model.manifest.pieces.map { try store.readPiece($0) }
        #expect(try LocalModel(shape: shape, pieces: weights).layers.count == shape.layerCount)
    }

    @Test func `an import that breaks off leaves no model, and can be tried again`() throws {
        let store = ModelStore(path: scratch.path)
        let whole = try GGUF.open(
            NamedRegion(name: "whole.gguf", region: EmbeddedModel.region))
        var bytes = EmbeddedModel.region.bytes
        let norm = try #require(whole.tensors.first { $0.name == "blk.3.ffn_norm.weight" })
        // Infinity in Float32.
        for (index, byte) in [0, 0, 0x80, 0x7F].enumerated() {
            bytes[norm.byteRange.lowerBound + index] = UInt8(byte)
        }
        let spoilt = try GGUF.open(NamedRegion(name: "spoilt.gguf", region: Region(bytes)))
        var steps = 0
        let error = #expect(throws: DataError.self) {
            try store.importModel(spoilt, name: "one", keys: .seeded(1)) { _ in steps += 1 }
        }
        let text = error?.description ?? ""
        #expect(text.contains("blk.3.ffn_norm.weight") && text.contains("spoilt.gguf"), "\(text)")
        #expect(steps == 4 && store.models(matching: "one").isEmpty)
        // No piece is left either, whether complete or partial.
        #expect(pieceNames.isEmpty)
        let signed = try store.importModel(whole, name: "one", keys: .seeded(1))
        #expect(store.model(signed.manifest.digest)?.hasAllPieces == true)
    }

    @Test func `what makers advise is kept beside a model, and is no part of it`() throws {
        let plain = EmbeddedModel.region.bytes
        func field(_ key: String, _ type: UInt8, _ value: [UInt8]) -> [UInt8] {
            [UInt8(key.utf8.count), 0, 0, 0, 0, 0, 0, 0] + Array(key.utf8) + [type, 0, 0, 0] + value
        }
        // 0.5, 40 and an empty string take 96 bytes, so the tensors stay aligned.
        let fields =
            field("general.sampling.temp", 6, [0, 0, 0, 0x3F])
            + field("general.sampling.top_k", 4, [40, 0, 0, 0])
            + field("x", 8, [0, 0, 0, 0, 0, 0, 0, 0])
        var advised = plain
        advised[16] += 3
        advised.insert(contentsOf: fields, at: 24)
        let store = ModelStore(path: scratch.path)
        func add(_ bytes: [UInt8]) throws -> Digest {
            let file = NamedRegion(name: "one.gguf", region: Region(bytes))
            return try store.importModel(GGUF.open(file), name: "one", keys: .seeded(1))
                .manifest.digest
        }
        let digest = try add(plain)
        #expect(store.advisedSampling(of: digest).isEmpty)
        #expect(try add(advised) == digest)
        let advice = SamplingDefaults(temperature: 0.5, topK: 40)
        #expect(store.advisedSampling(of: digest) == advice)
        let stored = try #require(store.model(digest))
        #expect(try TextModel(stored.manifest, store: store).advisedSampling == advice)
        #expect(try ModelOutline(stored, store: store).advisedSampling == advice)
        #expect(try add(plain) == digest && store.advisedSampling(of: digest).isEmpty)
        #expect(store.models().count == 1)
    }

    private var pieceNames: [String] {
        (try? FileManager.default.contentsOfDirectory(atPath: scratch.path + "/pieces")) ?? []
    }

    @Test func `another model of a name is refused before anything is written`() throws {
        let store = ModelStore(path: scratch.path)
        func open(changing name: String?) throws -> Checkpoint {
            var bytes = EmbeddedModel.region.bytes
            let file = try GGUF.open(NamedRegion(name: "x.gguf", region: EmbeddedModel.region))
            if let tensor = file.tensors.first(where: { $0.name == name }) {
                bytes[tensor.byteRange.lowerBound] ^= 1
            }
            return try GGUF.open(NamedRegion(name: "x.gguf", region: Region(bytes)))
        }
        func add(_ checkpoint: Checkpoint) throws -> (Digest, [Int]) {
            var steps: [Int] = []
            let signed = try store.importModel(
                checkpoint, name: "one", keys: .seeded(1), isNameUnique: true
            ) { steps.append($0.finishedPieceCount) }
            return (signed.manifest.digest, steps)
        }
        let (digest, _) = try add(open(changing: nil))
        let before = pieceNames
        #expect(try add(open(changing: nil)).0 == digest)
        // With equal sizes, the conflict is detected at the first piece that differs.
        for name in ["blk.0.ffn_norm.weight", "output_norm.weight"] {
            let error = #expect(throws: DataError.self) { try add(open(changing: name)) }
            #expect(error?.description.contains("--name") == true)
            #expect(pieceNames == before)
        }
        #expect(store.models().count == 1)
    }

    @Test func `a model is known by the file that it came from, until that changes`() throws {
        _ = try DataDirectory(scratch.path)
        let path = scratch.path + "/My Model-Q8_0.gguf"
        scratch.write(EmbeddedModel.region.bytes, to: "My Model-Q8_0.gguf")
        let store = ModelStore(path: scratch.path + "/store")
        let source = try #require(ModelFiles.Source(path))
        let signed = try store.importModel(
            try ModelFiles.open(path), keys: .seeded(1), source: source)
        let digest = signed.manifest.digest
        for name in ["My Model-Q8_0", "My Model-Q8_0.gguf"] {
            #expect(store.models(fromFile: name).map(\.manifest.digest) == [digest])
        }
        #expect(store.models(fromFile: "My Model").isEmpty)
        #expect(store.model(from: source)?.manifest.digest == digest)
        scratch.write(EmbeddedModel.region.bytes + [0], to: "My Model-Q8_0.gguf")
        #expect(store.model(from: try #require(ModelFiles.Source(path))) == nil)
        #expect(ModelFiles.Source(scratch.path + "/absent.gguf") == nil)
    }

    @Test func `parts of a model are found by what they say, whatever they are called`() throws {
        _ = try DataDirectory(scratch.path)
        func write(_ names: [String]) {
            for (index, name) in names.enumerated() {
                scratch.write(Self.part(index, of: names.count), to: name)
            }
        }
        func open(_ name: String) throws -> [String] {
            try ModelFiles.open(scratch.path + "/" + name).files.map(\.name)
        }
        for names in [["m-00001-of-00002.gguf", "m-00002-of-00002.gguf"], ["a.gguf", "b.gguf"]] {
            write(names)
            for name in names { #expect(try open(name) == names) }
            for name in names { #expect(unsafe unlink(scratch.path + "/" + name) == 0) }
        }
        // A merged file that still has the name of a part.
        scratch.write(Self.part(0, of: 1), to: "m-00001-of-00002.gguf")
        #expect(try open("m-00001-of-00002.gguf").count == 1)
        scratch.write(Self.part(0, of: 2), to: "m-00001-of-00002.gguf")
        let error = #expect(throws: DataError.self) { try open("m-00001-of-00002.gguf") }
        #expect(error?.description.contains("m-00002-of-00002.gguf") == true)
    }

    @Test func `a folder with one model in GGUF stands for that`() throws {
        _ = try DataDirectory(scratch.path)
        let folder = scratch.path
        for name in ["m-00001-of-00002.gguf", "m-00002-of-00002.gguf", "mmproj-m.gguf"] {
            let number = name.contains("-00002-") ? 1 : 0
            scratch.write(Self.part(number, of: name.hasPrefix("mm") ? 1 : 2), to: name)
        }
        #expect(try ModelFiles.open(folder).files.count == 2)
        scratch.write(Self.part(0, of: 1), to: "other.gguf")
        let error = #expect(throws: DataError.self) { try ModelFiles.open(folder) }
        #expect(error?.description.contains("2 models") == true)
    }

    /// A GGUF file without tensors that declares itself one part of a split model.
    private static func part(_ index: Int, of count: Int) -> [UInt8] {
        func integer(_ value: Int, _ byteCount: Int) -> [UInt8] {
            (0..<byteCount).map { UInt8(truncatingIfNeeded: value >> (8 * $0)) }
        }
        func string(_ text: String) -> [UInt8] { integer(text.utf8.count, 8) + Array(text.utf8) }
        let keys = [
            string("general.architecture") + integer(8, 4) + string("llama"),
            string("split.no") + integer(4, 4) + integer(index, 4),
            string("split.count") + integer(4, 4) + integer(count, 4),
        ]
        return Array("GGUF".utf8) + integer(3, 4) + integer(0, 8) + integer(keys.count, 8)
            + keys.joined() + [UInt8](repeating: 0, count: 64)
    }

    @Test(.reference) func `a Hugging Face directory is read too`() throws {
        let checkpoint = try ModelFiles.open(ReferenceModels.folder + "/stories260K/hf/")
        let store = ModelStore(path: scratch.path)
        let signed = try store.importModel(checkpoint, keys: .seeded(1))
        #expect(store.model(signed.manifest.digest)?.hasAllPieces == true)
    }

    /// Each case has a directory's contents in place of a model, and a fragment of the error.
    @Test(arguments: [
        ("adapter_config.json", "{\"base_model_name_or_path\": \"some/base\"}", "(some/base)"),
        ("config.json.txt", "{}", "rename it to 'config.json'"),
        ("m.gguf.crdownload", "x", "incomplete download"), ("pytorch_model.bin", "x", "PyTorch"),
    ])
    func `what lies in place of a model is named`(name: String, text: String, word: String) throws {
        _ = try DataDirectory(scratch.path)
        scratch.write(Array(text.utf8), to: name)
        let error = #expect(throws: DataError.self) { try ModelFiles.open(scratch.path) }
        #expect(error?.description.contains(word) == true, "\(error?.description ?? "")")
    }

    @Test func `a file that was not copied whole is called cut, and capitals don't matter`() throws
    {
        _ = try DataDirectory(scratch.path)
        let bytes = EmbeddedModel.region.bytes
        scratch.write(bytes, to: "Model.GGUF")
        #expect(try ModelFiles.open(scratch.path).tensors.count > 10)
        scratch.write(Array(bytes.dropLast(1_000)), to: "Model.GGUF")
        let error = #expect(throws: DataError.self) { try ModelFiles.open(scratch.path) }
        #expect(error?.description.contains("is truncated") == true)
    }

    @Test func `what is no model is refused in a sentence that names it`() throws {
        _ = try DataDirectory(scratch.path)
        scratch.write(Array("hello".utf8), to: "text.gguf")
        for name in ["text.gguf", "absent.gguf", "", "parts-00001-of-00002.gguf"] {
            let path = scratch.path + "/" + name
            let error = #expect(throws: DataError.self) { try ModelFiles.open(path) }
            #expect(error?.description.contains(scratch.path) == true)
        }
    }
}
