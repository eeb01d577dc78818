import Checkpoints
import Circle
import Glibc
import Identity
import MeshNode
import ModelFiles
import Platform
import Primitives
import Store
import TestNetwork
import TestNodes
import Testing
import Wire

/// What the owner of three computers does with models, and what their disks do.
private final class Owner {
    let network: StoreNetwork
    /// The published revision of each model. An odd one changes only the chat template.
    var revisions = ["one": 0, "two": 0]
    var computers: [Peer] { network.nodes }

    init(seed: UInt64) throws { network = try StoreNetwork(seed: seed) }

    private static func checkpoint(revision: Int) throws -> Checkpoint {
        var file = GGUFBuilder()
        file.add("general.architecture", "llama")
        file.add("general.sampling.top_k", revision + 1)
        let sizes = [
            ("block_count", 2), ("embedding_length", 32), ("feed_forward_length", 32),
            ("context_length", 16), ("attention.head_count", 2),
        ]
        for (key, size) in sizes { file.add("llama." + key, size) }
        file.add("llama.attention.layer_norm_rms_epsilon", Float(1e-5))
        file.add("tokenizer.ggml.model", "llama")
        file.add("tokenizer.ggml.tokens", ["<unk>", "<s>", "</s>", "a"])
        file.add("tokenizer.chat_template", "revision \(revision)")
        file.addFloats("token_embd.weight", [32, 4])
        file.addFloats("output_norm.weight", [32])
        for layer in 0..<2 {
            let value = Float(1 + layer + revision / 2 * 2).bitPattern
            file.addTensor(
                "blk.\(layer).attn_norm.weight", [32], type: 0,
                (0..<32).flatMap { _ in GGUFBuilder.integer(value) })
            file.addFloats("blk.\(layer).ffn_norm.weight", [32])
            for name in [
                "attn_q", "attn_k", "attn_v", "attn_output", "ffn_gate", "ffn_up", "ffn_down",
            ] {
                file.addFloats("blk.\(layer).\(name).weight", [32, 32])
            }
        }
        return try file.open()
    }

    @discardableResult
    func pull(_ name: String, on computer: Peer, from source: String = "maker") throws
        -> ModelManifest
    {
        let (revision, keys) = (revisions[name] ?? 0, NodeKeys.seeded(9, suite: .simulated))
        let checkpoint = try Self.checkpoint(revision: revision)
        var provenance = Provenance()
        (provenance.source.name, provenance.source.commit) = ("\(source)/\(name)", "\(revision)")
        (provenance.source.isPlain, provenance.previous) = (true, meaning(of: name, on: computer))
        _ = try network.hub.importModel(checkpoint, name: name, keys: keys)
        computer.disk.last = nil
        return try computer.store.importModel(
            checkpoint, name: name, keys: keys, isNameUnique: true, source: nil,
            provenance: provenance,
            handOff: { _ in nil }, progress: { _ in }
        ).manifest
    }

    /// Stores some pieces of another computer's model, as running a request does.
    func copy(_ model: StoredModel, to computer: Peer, pieces: [Int]) throws {
        if !computer.store.contains(model.manifest.digest) { try computer.store.add(model.signed) }
        for index in pieces { try network.copy(model.manifest.pieces[index], to: computer) }
    }

    func meaning(of name: String, on computer: Peer) -> StoredModel? {
        computer.store.models(matching: name).first
    }

    func delete(_ name: String, from computer: Peer) throws {
        let copies = computer.node.inventories.flatMap(\.copies) + computer.store.copies()
        for model in Set(copies.filter { $0.name == name }.map(\.model)).sorted() {
            network.act(computer) { $0.askToDelete(model, at: $1, into: &$2) }
            try computer.store.delete(model)
        }
    }

    /// Flips a bit of a file in the store, or cuts the file short.
    func damage(_ computer: Peer) throws {
        let paths = ["pieces", "pieces", "manifests"].flatMap { folder in
            Files.list("\(computer.store.path)/\(folder)").map {
                "\(computer.store.path)/\(folder)/\($0)"
            }
        }.filter {
            Files.name(of: $0).count == 64 || $0.hasSuffix(".chunks") || $0.hasSuffix(".record")
        }
        guard !paths.isEmpty else { return }
        let file = try File(paths[network.random.below(paths.count)], O_RDWR)
        let offset = try network.random.below(max(1, file.byteCount))
        guard network.random.below(4) > 0 else { return try file.resize(offset) }
        try file.write(file.read(at: offset, count: 1).map { $0 ^ 4 }, at: offset)
    }

    @discardableResult
    func scrub(_ computer: Peer) -> [PieceEntry] {
        computer.disk.last = nil
        return computer.store.verify(computer.store.models().flatMap(\.manifest.pieces))
    }

    func doSomething() throws {
        func below(_ count: Int) -> Int { network.random.below(count) }
        let (index, name, other) = (below(3), below(3) == 0 ? "two" : "one", computers[below(3)])
        let computer = computers[index]
        guard computer.isUp else { return network.boot(index) }
        switch below(12) {
        case 0...3 where !computer.disk.isFull:
            // A publisher may also withdraw a revision.
            revisions[name] = max(0, (revisions[name] ?? 0) + below(4) - 1)
            try pull(name, on: computer)
        case 4...5 where !computer.disk.isFull && other.isUp:
            guard let model = meaning(of: name, on: other) else { break }
            try copy(model, to: computer, pieces: (0...below(3)).filter { model.isComplete[$0] })
        case 6: try delete(name, from: computer)
        case 7: network.stop(computer)
        case 8...9: try damage(computer)
        case 10: scrub(computer)
        default: computer.disk.isFull.toggle()
        }
        computer.disk.last = nil
    }
}

@Suite struct StoreUpkeepTests {
    /// With seed 633, an update's only holder misses the request to offer it.
    private static let seeds =
        Set(0..<(environmentValue("BORED_SEEDS").flatMap { UInt64($0) } ?? 8)).union([633]).sorted()

    @Test(arguments: seeds)
    func `computers that have met and been idle agree on every name, and keep no damage`(
        seed: UInt64
    ) throws {
        let owner = try Owner(seed: seed)
        let (network, computers) = (owner.network, owner.computers)
        for _ in 0..<24 {
            try owner.doSomething()
            network.idle(seconds: [2, 2, 4, 30][network.random.below(4)])
        }
        for (index, computer) in computers.enumerated() {
            computer.disk.isFull = false
            if !computer.isUp { network.boot(index) }
        }
        // The pieces of a repaired manifest are hashed in the next round.
        for _ in 0..<2 {
            for computer in computers { owner.scrub(computer) }
            network.idle(seconds: 400)
        }
        for computer in computers { #expect(owner.scrub(computer).isEmpty) }
        for name in ["one", "two"] {
            let found = computers.compactMap { computer in
                owner.meaning(of: name, on: computer).map { (store: computer.store, model: $0) }
            }
            let state = found.map {
                "\($0.model.manifest.digest.short) \($0.model.isComplete) "
                    + String(describing: $0.model.record?.version)
            }
            #expect(Set(found.map(\.model.manifest.digest)).count <= 1, "\(name): \(state)")
            #expect(
                Set(found.map { $0.store.advisedSampling(of: $0.model.manifest.digest) }).count
                    <= 1, "\(name): \(state)")
            for (store, model) in found {
                // Without a record, nobody knows which repository could repair it.
                let lost = store.lostPieces(of: model).filter { index in
                    model.isKept && model.record?.source.isPlain == true
                        || found.contains { $0.model.isComplete[index] }
                }
                #expect(lost.isEmpty, "\(name): \(state)")
            }
        }
    }

    @Test(arguments: ["", ".record"])
    func `a name is settled despite damaged signatures or records`(ending: String) throws {
        let owner = try Owner(seed: 1)
        let computers = owner.computers.prefix(2)
        for (index, computer) in computers.enumerated() {
            owner.revisions["one"] = 2 * index
            let digest = try owner.pull("one", on: computer).digest
            let file = try File("\(computer.store.path)/manifests/\(digest)\(ending)", O_RDWR)
            try file.write([UInt8](repeating: 1, count: 64), at: file.byteCount - 64)
        }
        owner.network.idle(seconds: 120)
        #expect(Set(computers.map { owner.meaning(of: "one", on: $0)?.manifest }).count == 1)
    }

    @Test func `a new chat template copies no layer, and the earlier version goes later`() throws {
        let owner = try Owner(seed: 1)
        let (desk, laptop) = (owner.computers[0], owner.computers[1])
        let old = try owner.pull("one", on: desk)
        try owner.copy(try #require(desk.store.model(old.digest)), to: laptop, pieces: [0, 1, 2])
        owner.network.idle(seconds: 10)
        owner.revisions["one"] = 1
        let new = try owner.pull("one", on: desk)
        owner.network.idle(seconds: 20)
        #expect(owner.meaning(of: "one", on: laptop)?.manifest == new)
        #expect(laptop.disk.receivedPieces == [new.pieces[0]] && laptop.store.contains(old.digest))
        owner.network.idle(seconds: 620)
        #expect(owner.computers.map { $0.store.models().map(\.manifest) } == [[new], [new], []])
    }

    @Test func `a namesake from another source loses its name, but is never deleted`() throws {
        let owner = try Owner(seed: 1)
        let (desk, laptop) = (owner.computers[0], owner.computers[1])
        let own = try owner.pull("one", on: laptop, from: "other")
        owner.network.idle(seconds: 10)
        owner.revisions["one"] = 2
        let new = try owner.pull("one", on: desk)
        owner.network.idle(seconds: 700)
        #expect(owner.meaning(of: "one", on: laptop)?.manifest == new)
        #expect(laptop.store.model(own.digest)?.hasAllPieces == true)
    }
}
