import Platform
import Primitives
import TestProcesses
import Testing

/// Running a job again after an interruption or a change.
extension JobFilesTests {
    /// The contents of a directory's results, their files and their messages, and its table.
    private func contents(of output: String) throws -> String {
        try shell("cd \(output); grep -rs '' * .stderr .failed .tasks.jsonl | sort").output
    }

    @Test func `only new tasks run, and a slip destroys no result`() throws {
        func run(_ values: String) throws -> TestProcess.Outcome {
            try shell("run --json --output out '*' '>{}' '!{}' ::: " + values)
        }
        _ = try run("a b b c")
        let first = try contents(of: "out")
        #expect(text("out/2") != text("out/3"))
        #expect(try run("c new b").field("resumedCount") == "2")
        #expect(text("out/1.files/c") == "+" && text("out/4") == nil)
        #expect(try run("x y").output.contains("another job"))
        _ = try shell("mkdir out/5.files; echo unfinished > out/5.files/x")
        #expect(try run("a b b c").field("resumedCount") == "4")
        #expect(try contents(of: "out") == first)
    }

    @Test(arguments: [1, 2] as [UInt64])
    func `after any changes and interruptions, a job equals a fresh run or refuses`(seed: UInt64)
        throws
    {
        var random = SeededRandom(seed: seed)
        var (values, options, comparedCount) = ([1, 2, 3, 4], "", 0)
        for value in 0...5 { try write("first", to: "data/\(value)") }
        // A custom section makes another module, and so other random numbers.
        _ = try shell(#"cp guest.wasm other.wasm; printf '\0\2\1x' >> other.wasm"#)
        for round in 0..<10 {
            var module = "guest.wasm"
            for _ in 0..<2 {
                switch random.below(9) {
                case 0, 1: values.insert(random.below(6), at: random.below(values.count))
                case 2 where values.count > 2: values.remove(at: random.below(values.count))
                case 2, 3: values.swapAt(0, random.below(values.count))
                case 4, 5: try write("\(random.below(2))", to: "data/\(random.below(6))")
                case 6, 7: options = ["", "--allow-denied-memory"][random.below(2)]
                default:
                    module =
                        round == 0
                        ? module : ["other.wasm", "guest.wasm --env A=b"][random.below(2)]
                }
            }
            // The value 0 fails, and the highest ones are denied memory until the limit has risen.
            let command =
                #""$0" job run \#(module) --alone --threads 1 --max-memory \#(3 + round / 4)M "#
                + "\(options) --file data/{} '*' '<data/{}' '>f{}' '!{}' +{} '?1' {} ::: "
                + values.map(String.init).joined(separator: " ") + " --json --output"
            guard round % 3 != 1 else {
                _ = try shell(
                    "mkfifo p; \(command) out > p & read line < p; kill -9 $!; wait; rm p")
                continue
            }
            let before = round == 0 ? "" : try contents(of: "out")
            let run = try shell(command + " out")
            guard !run.output.contains("another job") else {
                #expect(try contents(of: "out") == before)
                continue
            }
            #expect(try shell(command + " fresh\(round)").code == run.code, "\(run.output)")
            try #require(run.field("taskCount") == "\(values.count)", "\(run.output)")
            #expect(try contents(of: "out") == contents(of: "fresh\(round)"), "\(command)")
            comparedCount += 1
        }
        #expect(comparedCount > 2)
    }

    /// The record and the results are those of commit 45564a6.
    @Test func `a job that a release without keys began resumes with its random numbers`() throws {
        // It prints four random bytes.
        let module = """
            0061736d0100000001120360047f7f7f7f017f60027f7f017f60000002470216776173695f736e61\
            7073686f745f70726576696577310866645f7772697465000016776173695f736e617073686f745f\
            70726576696577310a72616e646f6d5f6765740001030201020503010001071302066d656d6f7279\
            0200065f737461727400020a160114004110410410011a410141004101410810001a0b0b0b010041\
            000b051000000004
            """
        let record = """
            {"mode":"values 2",
            "module":"6b1e40300266251dc31cf82459c16e140a488b98bc534412dc5b42e635347448",
            "arguments":"368034b5d7baada140cc8ea6fd70e309dc7dc6aabe182f71caedcf4100ee0a31",
            "input":"1476433abcfce5b6420484b7a254ecfcc0024901a40f4ff57dd538a32ca6f2cd",
            "values":"9caf63e310a3a420ba1e51fdf60171378b738910f9f8e8935e1bd71d3af521ab",
            "variables":"8012a7263196e8b20f27d4a6fb63133d1dad0a1fa52526241a455906e41e37c2",
            "files":"55fe02ca1ce90e130acc927d509cbe4fbc2803a72a7b9165dbc7384b67122972"}
            """
        try Files.write(bytes(hexadecimal: module) ?? [], to: folder + "/guest.wasm")
        try Files.makeDirectory(folder + "/out")
        try write(record, to: "out/.bored-job")
        try Files.write([0x7F, 0x83, 0xB0, 0xE1], to: folder + "/out/1")
        let line = "run --json --output out --input {} ::: data/a.txt data/b.txt"
        #expect(try shell(line + " data/a.txt").output.contains("another job"))
        #expect(try shell(line).field("resumedCount") == "1")
        #expect(try FileBytes.read(folder + "/out/2") == [0xB4, 0x3F, 0x5A, 0x91])
        #expect(try shell(line + " data/a.txt").field("resumedCount") == "2")
    }
}
