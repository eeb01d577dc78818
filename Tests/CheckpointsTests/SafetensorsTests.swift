import Checkpoints
import ModelFiles
import Testing

/// Tests the reader for Hugging Face safetensors directories.
struct SafetensorsTests {
    @Test func `what macOS keeps beside files on other disks is not wanted`() {
        for name in ["model-00001-of-00002.safetensors", "config.json", "merges.txt"] {
            #expect(SafetensorsDirectory.isWanted(name))
            #expect(!SafetensorsDirectory.isWanted("._" + name))
        }
    }

    @Test func `rows of queries and keys come out for neighbouring pairs`() throws {
        let checkpoint = try DirectoryBuilder().open()
        let raw = DirectoryBuilder.safetensors([("x", [8, 8])])
        let plain = try SafetensorsDirectory.open(
            [
                DirectoryBuilder().files()[0],
                NamedRegion(name: "a.safetensors", region: Region(raw)),
            ],
            name: "plain")
        // In each head of four rows, rows 0 1 2 3 were stored as the halves 0 2 and 1 3.
        for (row, stored) in [0, 2, 1, 3, 4, 6, 5, 7].enumerated() {
            #expect(
                try checkpoint.floats("blk.0.attn_q.weight", rows: row..<row + 1)
                    == plain.floats("x", rows: stored..<stored + 1))
        }
        #expect(try checkpoint.floats("blk.0.attn_k.weight", rows: 0..<1).count == 8)
    }

    @Test func `a sharded model is read by its index`() throws {
        let whole = DirectoryBuilder()
        let (first, second) = (whole.tensors[..<2], whole.tensors[2...])
        let index =
            "{\"weight_map\":{"
            + (first.map { "\"\($0.name)\":\"a.safetensors\"" }
            + second.map { "\"\($0.name)\":\"b.safetensors\"" }).joined(separator: ",") + "}}"
        func named(_ name: String, _ bytes: [UInt8]) -> NamedRegion {
            NamedRegion(name: name, region: Region(bytes))
        }
        let files = [
            whole.files()[0], named("model.safetensors.index.json", Array(index.utf8)),
            named("a.safetensors", DirectoryBuilder.safetensors(Array(first))),
            named("b.safetensors", DirectoryBuilder.safetensors(Array(second))),
        ]
        let checkpoint = try SafetensorsDirectory.open(files, name: "made")
        let single = try whole.open()
        #expect(checkpoint.tensors.map(\.name).sorted() == single.tensors.map(\.name).sorted())
        for tensor in single.tensors {
            #expect(try checkpoint.floats(tensor.name) == single.floats(tensor.name))
        }
        let missing = failure { () throws(CheckpointError) in
            try SafetensorsDirectory.open(Array(files.dropLast()), name: "made")
        }
        #expect(
            missing == .missingFile(name: "b.safetensors", wantedBy: "model.safetensors.index.json")
        )
    }

    @Test func `an index that is older than the files does not count`() throws {
        let made = DirectoryBuilder()
        let index =
            "{\"weight_map\":{\"a\":\"model-00001-of-00003.safetensors\","
            + "\"b\":\"model-00003-of-00003.safetensors\"}}"
        let stale = NamedRegion(
            name: "model.safetensors.index.json", region: Region(Array(index.utf8)))
        let names = try made.open().tensors.map(\.name).sorted()
        let joined = try SafetensorsDirectory.open(made.files() + [stale], name: "made")
        #expect(joined.tensors.map(\.name).sorted() == names)
        // The model was split again into fewer shards, and one stale shard remains.
        func part(_ name: String, _ tensors: some Collection<(name: String, shape: [Int])>)
            -> NamedRegion
        {
            NamedRegion(
                name: name, region: Region(DirectoryBuilder.safetensors(Array(tensors))))
        }
        let parts = [
            made.files()[0], stale, part("model-00001-of-00002.safetensors", made.tensors[..<2]),
            part("model-00002-of-00002.safetensors", made.tensors[2...]),
            part("model-00002-of-00003.safetensors", made.tensors[..<1]),
        ]
        let cut = try SafetensorsDirectory.open(parts, name: "made")
        #expect(cut.tensors.map(\.name).sorted() == names)
    }

    @Test func `what stands in place of a file is called by its name`() throws {
        let pointer = "version https://git-lfs.github.com/spec/v1\noid sha256:00\nsize 9\n"
        let page = "<!DOCTYPE html>\n<html><body>Not found</body></html>"
        for (text, words) in [(pointer, "git lfs pull"), (page, "web page"), ("", "an empty file")]
        {
            let region = Region(Array(text.utf8))
            for index in 0..<2 {
                var files = DirectoryBuilder().files()
                files[index].region = region
                let error = failure { () throws(CheckpointError) in
                    try SafetensorsDirectory.open(files, name: "made")
                }
                let reason = error.map { "\($0)" } ?? "accepted"
                #expect(reason.contains(words) || index == 0 && text.isEmpty, "\(reason)")
            }
            let error = failure { () throws(CheckpointError) in
                try GGUF.open(NamedRegion(name: "x.gguf", region: region))
            }
            #expect(error.map { "\($0)" }?.contains(words) == true)
        }
    }

    @Test func `tensors that nobody reads may be empty or of a type that is not known`() throws {
        let header =
            #"{"empty":{"dtype":"F32","shape":[0,4],"data_offsets":[0,0]},"#
            + #""other":{"dtype":"F4","shape":[4],"data_offsets":[0,2]},"#
            + #""norm.weight":{"dtype":"F32","shape":[2],"data_offsets":[2,10]}}"#
        let file = DirectoryBuilder.file(header: header, Array(repeating: 0, count: 10))
        let checkpoint = try SafetensorsDirectory.open(
            [
                DirectoryBuilder().files()[0],
                NamedRegion(name: "model.safetensors", region: Region(file)),
            ], name: "made")
        #expect(try checkpoint.floats("output_norm.weight") == [0, 0])
        let error = failure { () throws(CheckpointError) in try checkpoint.floats("other") }
        #expect(error.map { "\($0)" }?.contains("'F4' is not supported") == true)
    }

    @Test func `headers that lie are refused`() {
        let good = "\"dtype\":\"F32\",\"shape\":[2],\"data_offsets\":[0,8]"
        let wrong = [
            "", "[]", "{", "{\"a\":{}}", "{\"a\":{\(good)},\"a\":{\(good)}}",
            "{\"a\":{\(good)},\"b\":{\(good)}}",
            "{\"a\":{\"dtype\":\"F32\",\"shape\":[2],\"data_offsets\":[0,800]}}",
            "{\"a\":{\"dtype\":\"F32\",\"shape\":[3],\"data_offsets\":[0,8]}}",
            "{\"a\":{\"dtype\":\"F32\",\"shape\":[2],\"data_offsets\":[8,0]}}",
            "{\"a\":{\"dtype\":\"F32\",\"shape\":[-2],\"data_offsets\":[0,8]}}",
            "{\"a\":{\"dtype\":\"F32\",\"shape\":[4611686018427387904,4],\"data_offsets\":[0,8]}}",
            "{\"a\":{\"dtype\":\"F32\",\"shape\":[1e300],\"data_offsets\":[0,8]}}",
            String(repeating: "{\"a\":", count: 100_000),
        ]
        for header in wrong {
            let file = DirectoryBuilder.file(header: header, Array(repeating: 0, count: 16))
            let error = failure { () throws(CheckpointError) in
                try SafetensorsDirectory.open(
                    [
                        DirectoryBuilder().files()[0],
                        NamedRegion(name: "model.safetensors", region: Region(file)),
                    ], name: "made")
            }
            #expect(
                "\(error.map { "\($0)" } ?? "")".hasPrefix("model.safetensors"),
                "\(header.prefix(90))")
        }
        var long = DirectoryBuilder().files()
        long[1].region = Region(GGUFBuilder.integer(UInt64.max) + [0])
        #expect(
            failure { () throws(CheckpointError) in
                try SafetensorsDirectory.open(long, name: "made")
            }
                == .malformed(
                    file: "model.safetensors", offset: 0, expected: "a header of at most 1 bytes",
                    found: "\(UInt64.max)"))
    }

    @Test func `a directory without configuration or tensors is refused`() {
        let files = DirectoryBuilder().files()
        for kept in [[files[0]], [files[1]], []] {
            let error = failure { () throws(CheckpointError) in
                try SafetensorsDirectory.open(kept, name: "made")
            }
            guard case .missingFile = error else {
                Issue.record("\(String(describing: error))")
                continue
            }
        }
    }
}
