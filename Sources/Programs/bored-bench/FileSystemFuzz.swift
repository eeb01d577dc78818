import Primitives
import Sandbox
import Tasks
import Workloads

/// A fuzzer for the file system of jobs. A guest makes the WASI calls that its input lists, on
/// files from an archive that may be mutated. Each task must have a well-formed result, and the
/// same one twice.
struct FileSystemFuzz {
    /// The module of Tests/Vectors/wasi-calls.wat, in hexadecimal.
    private static let module = """
        0061736d01000000016c0e60097f7f7f7f7f7e7e7f7f017f60047f7f7f7f017f60057f7f7f7e7f017f60047f\
        7e7f7f017f60027f7e017f60037f7e7e017f60017f017f60027f7f017f60037f7f7f017f60067f7f7f7f7f7f\
        017f60077f7f7f7f7f7f7f017f60057f7f7f7f7f017f60017f017e60000002d3051316776173695f736e6170\
        73686f745f707265766965773109706174685f6f70656e000016776173695f736e617073686f745f70726576\
        696577310766645f72656164000116776173695f736e617073686f745f70726576696577310866645f777269\
        7465000116776173695f736e617073686f745f70726576696577310866645f7072656164000216776173695f\
        736e617073686f745f70726576696577310966645f707772697465000216776173695f736e617073686f745f\
        70726576696577310766645f7365656b000316776173695f736e617073686f745f7072657669657731146664\
        5f66696c65737461745f7365745f73697a65000416776173695f736e617073686f745f70726576696577310b\
        66645f616c6c6f63617465000516776173695f736e617073686f745f70726576696577310866645f636c6f73\
        65000616776173695f736e617073686f745f70726576696577310b66645f72656e756d626572000716776173\
        695f736e617073686f745f70726576696577310a66645f72656164646972000216776173695f736e61707368\
        6f745f707265766965773115706174685f6372656174655f6469726563746f7279000816776173695f736e61\
        7073686f745f707265766965773115706174685f72656d6f76655f6469726563746f7279000816776173695f\
        736e617073686f745f707265766965773110706174685f756e6c696e6b5f66696c65000816776173695f736e\
        617073686f745f70726576696577310b706174685f72656e616d65000916776173695f736e617073686f745f\
        707265766965773109706174685f6c696e6b000a16776173695f736e617073686f745f70726576696577310c\
        706174685f73796d6c696e6b000b16776173695f736e617073686f745f70726576696577310d706174685f72\
        6561646c696e6b000916776173695f736e617073686f745f707265766965773111706174685f66696c657374\
        61745f676574000b030504060c060d0503010001070a01065f737461727400160af304040a00200041037428\
        02080b0a0020004103742903080b9d0400200041004604404100101341011013410210134103101341041013\
        4105101441061014410710134108101310000f0b200041014604404100101341011013410210134103101310\
        010f0b200041024604404100101341011013410210134103101310020f0b2000410346044041001013410110\
        1341021013410310144104101310030f0b200041044604404100101341011013410210134103101441041013\
        10040f0b200041054604404100101341011014410210134103101310050f0b20004106460440410010134101\
        101410060f0b2000410746044041001013410110144102101410070f0b200041084604404100101310080f0b\
        20004109460440410010134101101310090f0b2000410a460440410010134101101341021013410310144104\
        1013100a0f0b2000410b460440410010134101101341021013100b0f0b2000410c4604404100101341011013\
        41021013100c0f0b2000410d460440410010134101101341021013100d0f0b2000410e460440410010134101\
        101341021013410310134104101341051013100e0f0b2000410f460440410010134101101341021013410310\
        13410410134105101341061013100f0f0b200041104604404100101341011013410210134103101341041013\
        10100f0b2000411146044041001013410110134102101341031013410410134105101310110f0b2000411246\
        0440410010134101101341021013410310134104101310120f0b41000b3c0003404100418008410141900810\
        011a41900828020041a0014704400f0b418010410028020010153602004101418808410141940810021a0c00\
        0b0b0b1701004180080b1000000000a00000000008000001000000
        """
    /// The arguments of each function that the guest can call: a descriptor, a path, flags, a large
    /// number, an iovec array, a buffer, or the place for a result.
    private static let calls = [
        "dfpfnnfr", "dvr", "dvr", "dvnr", "dvnr", "dnfr", "dn", "dnn", "d", "dd", "dbnr", "dp",
        "dp",
        "dp", "dpdp", "dfpdp", "pdp", "dpbr", "dfpr",
    ]
    private static let names = ["a", "b", "a", "b", "c", ".", "..", "", "dev", "stdin", "é", "tmp"]

    private var random: SeededRandom

    /// Returns the faults that it finds.
    static func run(caseCount: Int, seed: UInt64) -> [String] {
        guard WebAssemblyWorkload.missingRuntime == nil else { return [] }
        let workload = WebAssemblyWorkload(jobs: .anyone) { SandboxRuntime.find() }
        let entries = ["a/b", "a/c/", "b"].compactMap {
            FileArchive.Entry(path: $0, bytes: $0.hasSuffix("/") ? [] : [1, 2, 3])
        }
        var fuzz = FileSystemFuzz(random: SeededRandom(seed: seed))
        let archive = FileArchive(entries).encoded
        var archives = Mutator(corpus: [archive], random: fuzz.random.split())
        var task = WebAssemblyTask(module: Blob(bytes(hexadecimal: module) ?? []))
        var (fileCount, faults) = (0, [String]())
        for number in 0..<caseCount {
            task.input = Blob((0..<1_000).flatMap { _ in fuzz.call() })
            task.ownFiles = Blob(number % 4 == 0 ? archives.next() : archive)
            guard let bundle = try? task.bundle() else { continue }
            let outcome = workload.run(bundle, control: TaskControl())
            guard case .finished(let raw) = outcome,
                workload.run(bundle, control: TaskControl()) == outcome,
                case let result = WebAssemblyResult(raw, profile: .wasm2),
                result.ending != .invalidTask || raw.status & 0xFFFF == 0x900
            else {
                faults.append(
                    "file system case \(number) of seed \(seed): \("\(outcome)".prefix(200))")
                continue
            }
            fileCount += result.files.entries.count
        }
        report("file system", "\(caseCount) tasks of 1,000 calls (\(fileCount) files written)")
        return faults
    }

    /// A record of 160 bytes, which the guest reads to address 0: a function's number, nine
    /// arguments, two paths, and two iovecs.
    private mutating func call() -> [UInt8] {
        let function = random.below(3) == 0 ? 0 : random.below(Self.calls.count)
        var (arguments, paths) = ([UInt64](), [UInt8]())
        for letter in Self.calls[function] {
            switch letter {
            case "d": arguments.append(UInt64(random.below(2) == 0 ? 3 : 3 + random.below(12)))
            case "f":
                arguments.append(UInt64(random.below(2) == 0 ? random.below(2) : random.below(16)))
            case "n":
                arguments.append(
                    random.below(4_000) == 0
                        ? random.next() >> UInt64(random.below(64)) : UInt64(random.below(128)))
            case "v": arguments += [144, 2]
            case "b": arguments += [4_096, UInt64(random.below(200))]
            case "r": arguments.append(8_192)
            case "p":
                let names = (0...random.below(3)).map { _ in
                    Self.names[random.below(Self.names.count)]
                }
                let path = Array(names.joined(separator: "/").utf8)
                arguments += [UInt64(80 + paths.count), UInt64(path.count)]
                paths += path
            default: break
            }
        }
        if random.below(50) == 0 { arguments[random.below(arguments.count)] = random.next() }
        var writer = ByteWriter()
        for number in [UInt64(function)] + arguments + repeatElement(0, count: 9 - arguments.count)
        {
            writer.write(number)
        }
        writer.write(paths + repeatElement(0, count: 64 - paths.count))
        for number in [4_096, random.below(300), 0, random.below(100)] {
            writer.write(UInt32(number))
        }
        return writer.bytes
    }
}
