import JSON
import Platform
import Primitives
import TestProcesses
import Testing

/// Tests that `bored embed`, `rerank` and `train` end as a fresh run does or refuse, whatever has
/// changed since they were interrupted.
@Suite(.serialized, .built("bored")) struct ResumingTests {
    /// A command's input and options, of which one changes at a time.
    private struct Scenario {
        var random: SeededRandom
        var texts: [String]
        var option = 0
        var model = 0

        init(seed: UInt64, textCount: Int) {
            (random, texts) = (SeededRandom(seed: seed), (0..<textCount).map { "t\($0)" })
        }

        /// What determines each text's result.
        var keys: [String] { texts.map { "\(model) \(option) \($0)" } }

        mutating func change() {
            let (index, text) = (random.below(texts.count), "n\(random.below(1 << 30))")
            switch random.below(8) {
            case 0: texts[index] = text
            case 1: texts.insert(text, at: index)
            case 2: texts.remove(at: index)
            case 3: texts.shuffle(using: &random)
            case 4: option = 1 - option
            case 5: model = 1 - model
            default: break
            }
        }
    }

    private let mesh: ProcessMesh

    init() throws { mesh = try ProcessMesh(named: "resuming") }

    /// Imports `m0` and `m1`, whose results differ but have the same size.
    private func addModels(isEncoder: Bool = true, isReranker: Bool = false) throws {
        for index in 0...1 {
            let file = TinyModelFile(
                layerCount: 1, isEncoder: isEncoder, isReranker: isReranker, innerSize: 32 << index)
            let words = ["model", "import", try file.write(in: mesh), "--name", "m\(index)"]
            try #require(try mesh.run(words + ["--data", mesh.clientData]).code == 0)
        }
    }

    private func run(_ script: String, on scenario: Scenario) throws -> TestProcess.Outcome {
        _ = try mesh.clientFile("in.csv", "text\n" + scenario.texts.joined(separator: "\n"))
        return try mesh.runAlone("m=m\(scenario.model) option=\(scenario.option); " + script)
    }

    @Test(arguments: 1...4 as ClosedRange<UInt64>)
    func `embeddings equal a fresh run's, and only new texts are computed`(seed: UInt64) throws {
        try addModels()
        var scenario = Scenario(seed: seed, textCount: 24)
        let name = seed % 2 == 0 ? "v.npy" : "v.jsonl"
        let embed = "\"$0\" embed $m --prefix $option --file in.csv --output "
        var finished: Set<String> = []
        for _ in 0..<6 {
            for _ in 0..<scenario.random.below(3) {
                scenario.change()
                let limit = "prlimit --core=0 --fsize=\(500 + scenario.random.below(8_000)) "
                let cut = try run("mkdir -p a; " + limit + embed + "a/" + name, on: scenario)
                if cut.code == 0 { finished = Set(scenario.keys) }
            }
            scenario.change()
            let keptCount = scenario.keys.count(where: finished.contains)
            var resumed = try run("mkdir -p a; " + embed + "a/" + name, on: scenario)
            if 2 * keptCount < finished.count {
                #expect(resumed.code == 1 && resumed.output.contains("already exists"))
                resumed = try run("rm a/*l a/*y; " + embed + "a/" + name, on: scenario)
            } else {
                #expect(resumed.resumedCount >= keptCount, "\(resumed.output)")
            }
            let fresh = try run(
                "rm -rf b; mkdir b; \(embed)b/\(name) && diff -rq a b", on: scenario)
            #expect(resumed.code == 0 && fresh.code == 0, "\(resumed.output)\(fresh.output)")
            finished = Set(scenario.keys)
        }
    }

    @Test(arguments: 1...2 as ClosedRange<UInt64>)
    func `a ranking equals a fresh run's`(seed: UInt64) throws {
        try addModels(isReranker: true)
        var scenario = Scenario(seed: seed, textCount: 270)
        let rerank = "bored rerank $m --query $option --file in.csv --json"
        for _ in 0..<4 {
            // A run that can't print keeps its results, and a crash would have cut them off.
            let cut = "truncate -s '<\(1_000 + scenario.random.below(6_000))' rankings/*"
            #expect(try run("! \(rerank) > /dev/full && \(cut)", on: scenario).code == 0)
            let before = Set(scenario.keys)
            scenario.change()
            let resumed = try run(rerank + " > a", on: scenario)
            #expect(resumed.resumedCount > 30 || before.isDisjoint(with: scenario.keys))
            let fresh = try run(rerank + " | cmp - a", on: scenario)
            #expect(resumed.code == 0 && fresh.code == 0 && fresh.resumedCount == 0)
        }
    }

    @Test(arguments: 1...2 as ClosedRange<UInt64>)
    func `an adapter equals a fresh run's, or the run is refused`(seed: UInt64) throws {
        try addModels(isEncoder: false)
        var scenario = Scenario(seed: seed, textCount: 8)
        let options = ["--held-out ", "--seed ", "--alpha 1", "--learning-rate 0.001", "--rank 1"]
        for option in options {
            let train =
                "\"$0\" train $m --examples in.csv --steps 40 --batch-size 1 --json "
                + "\(option)$((1 - option)) --output"
            let step = 1 + scenario.random.below(20)
            let signal = scenario.random.below(3) == 0 ? "KILL" : "INT"
            _ = try run(
                """
                rm -rf a b steps; mkfifo steps; \(train) a > steps &
                { grep -q '"step":\(step),'; kill -\(signal) $!; cat; } < steps
                wait
                """, on: scenario)
            let before = scenario.keys
            scenario.change()
            let resumed = try run("\(train) a && \(train) b && diff -rq a b", on: scenario)
            let isRefused = before != scenario.keys && resumed.output.contains("a different run")
            #expect(resumed.code == (isRefused ? 1 : 0), "\(resumed.output)")
        }
    }

    @Test func `an array is updated without its list of rows, but not after an edit`() throws {
        try addModels()
        let scenario = Scenario(seed: 0, textCount: 8)
        let embed = "bored embed m0 --file in.csv --output v.npy"
        #expect(try run("\(embed); rm v.rows.jsonl; \(embed)", on: scenario).resumedCount == 8)
        let edited = try run(
            "echo edit | dd of=v.npy seek=130 bs=1 conv=notrunc; \(embed)", on: scenario)
        #expect(edited.code == 1 && edited.output.contains("Vector 1 in v.npy has changed"))
    }

    @Test func `a dry run refuses another run's directory`() throws {
        try addModels(isEncoder: false)
        let train = "bored train m0 --examples in.csv --steps 2 --output a"
        let dry = try run(
            "\(train); \(train) --seed 9 --dry-run", on: Scenario(seed: 0, textCount: 8))
        #expect(dry.code == 1 && dry.output.contains("a different run"))
    }

    @Test func `the best adapter of a killed run does not pass for the next one's`() throws {
        try addModels(isEncoder: false)
        let train = "bored train m0 --examples in.csv --steps 4 --output a --held-out"
        let script = "set -e; \(train) 1; test -d a/best; rm a/[acl]*; \(train) 0; test ! -e a/best"
        #expect(try run(script, on: Scenario(seed: 0, textCount: 8)).code == 0)
    }

    @Test(arguments: ["embed", "train"])
    func `an interrupted run of an older release resumes`(command: String) throws {
        try addModels(isEncoder: command == "embed")
        let all = try JSONValue(parsing: try FileBytes.read("Tests/Vectors/interrupted-runs.json"))
        func field(_ name: String) throws -> String { try #require(all[command]?[name]?.string) }
        let script = try """
        mkdir a; echo \(field("base64")) | base64 -d > \(field("file"))
        bored \(field("arguments")) && sha256sum a/*.*
        """
        let resumed = try run(script, on: Scenario(seed: 0, textCount: 8)).output
        #expect(try [field("note"), field("sha256")].allSatisfy(resumed.contains), "\(resumed)")
    }
}

extension TestProcess.Outcome {
    fileprivate var resumedCount: Int {
        let parts = output.split(separator: " from an earlier run")
        return parts.count < 2 ? 0 : parts[0].split { !$0.isNumber }.last.flatMap { Int($0) } ?? 0
    }
}
