import Platform
import Primitives
import Tasks
import TestGuests
import Testing
import Workloads

/// Checks the results that the "wasm-1" profile prescribes, in real sandbox processes.
@Suite(.serialized, .needsSandbox) struct ProfileTests {
    @Test func `the built-in test vector is the published one, and passes`() throws {
        let text = try FileBytes.read(Guests.root + "/Tests/Vectors/wasm-1.wat")
        let module = try Guests.assemble(String(decoding: text, as: UTF8.self))
        #expect(module == WebAssemblyVector.task.module.bytes)
        let result = try WebAssemblyVector.task.result()
        #expect(result == WebAssemblyVector.result)
        let folded = (0..<100).reduce(UInt32(0x7FC0_0000)) { value, _ in value &* 31 &+ 7 }
        var reader = ByteReader(result.output)
        #expect(try reader.readUInt32() == folded)
    }

    /// The expected counts follow from the rules in docs/specs/wasm-1.md.
    @Test(arguments: [
        ("", 1), ("nop (block (drop (i32.add (i32.const 1) (i32.const 2))))", 4),
        ("(memory.fill (i32.const 0) (i32.const 0) (i32.const 1000))", 1_005),
        ("(drop (memory.grow (i32.const 7)))", 10),
        (
            "(local i32) (loop (br_if 0 (i32.ne (i32.const 50) "
                + "(local.tee 0 (i32.add (local.get 0) (i32.const 1))))))", 351
        ),
    ])
    func `fuel is counted as specified, and work is five times as much`(body: String, fuel: UInt64)
        throws
    {
        var task = try task(body, fields: "(data (i32.const 0) \"instantiation is free\")")
        task.limits.fuel = fuel + 1
        #expect(try task.result() == TaskResult(work: 5 * fuel))
        task.limits.fuel = fuel
        #expect(try task.result() == TaskResult(status: 0x200, work: 5 * fuel))
    }

    /// Go's linker writes up to 100,000.
    @Test func `very many data segments fill the memory in their order, or trap`() throws {
        var (random, expected) = (SeededRandom(seed: 1), [UInt8](repeating: 0, count: 65_000))
        let segments = (0..<99_000).map { _ in
            let (address, text) = (70 + random.below(64_000), "\(random.below(100))")
            expected.replaceSubrange(address..<address + text.count, with: text.utf8)
            return "(data (i32.const \(address)) \"\(text)\")"
        }
        #expect(try task(write(65_000), fields: segments.joined()).result().output == expected)
        for address in [65_537, -1] {
            let fields = segments.prefix(100).joined() + "(data (i32.const \(address)) \"\")"
            #expect(try task("", fields: fields).result().status == 0x102)
        }
    }

    @Test func `arithmetic yields canonical NaNs`() throws {
        let (zero, wide) = ("(f32.load (i32.const 100))", "(f64.load (i32.const 100))")
        let task = try task(
            """
            (f32.store (i32.const 0) (f32.div \(zero) \(zero)))
            (f32.store (i32.const 4) (f32.add (f32.const -nan:0x12345) \(zero)))
            (f64.store (i32.const 8) (f64.sqrt (f64.sub \(wide) (f64.const 1))))
            (v128.store (i32.const 16) (f64x2.div (f64x2.splat \(wide)) (f64x2.splat \(wide))))
            \(write(32))
            """)
        let expected = "0000c07f0000c07f" + String(repeating: "000000000000f87f", count: 3)
        #expect(hexadecimal(try task.result().output) == expected)
    }

    @Test(arguments: [
        ("(loop (br 0))", "ran out of fuel"),
        ("unreachable", "aborted"),
        ("(drop (i32.load (i32.const 65533)))", "accessed memory out of bounds"),
        ("(drop (i32.load offset=4294967295 (i32.const -1)))", "accessed memory out of bounds"),
        ("(drop (i32.div_u (i32.const 1) (i32.load (i32.const 0))))", "divided an integer by zero"),
        ("(drop (i32.trunc_f32_s (f32.const nan)))", "converted NaN to an integer"),
        ("(drop (i32.trunc_f32_s (f32.const 1e20)))", "overflowed an integer"),
        (
            "(loop (br_if 0 (i32.ne (memory.grow (i32.const 1)) (i32.const -1)))) unreachable",
            "aborted after asking for more memory than its limit"
        ),
        ("(loop \(write(60_000)) (br 0))", "wrote more output than its limit"),
        ("(loop \(write(60_000, to: 2)) (br 0))", "wrote more than 16 MiB to standard error"),
    ])
    func `a program that misbehaves ends with a reason`(body: String, reason: String) throws {
        let result = try task(body).result()
        #expect(WebAssemblyResult(result).reason.hasPrefix(reason) && result.output.isEmpty)
    }

    @Test(arguments: [
        ("(memory 1 1 shared)", WebAssemblyResult.Ending.invalidModule),
        ("(memory i64 1)", .invalidModule), ("(memory 1) (memory 1)", .invalidModule),
        ("(func) (start 0)", .invalidModule), ("(tag)", .invalidModule),
        ("(table 1 externref)", .invalidModule),
        (
            "(func (param v128) (drop (i8x16.relaxed_swizzle (local.get 0) (local.get 0))))",
            .invalidModule
        ),
        ("(import \"wasi_snapshot_preview1\" \"fd_write\" (func))", .unknownImport),
        ("(func (export \"main\"))", .noEntryPoint),
        ("(func (export \"_start\") (param i32))", .noEntryPoint),
        ("(memory 257)", .moduleTooLarge), ("(table 1048577 funcref)", .moduleTooLarge),
        (String(repeating: "(table 1 funcref)", count: 5), .moduleTooLarge),
        ("(memory 1) (data (i32.const 65535) \"ab\")", .trapped(.memoryOutOfBounds)),
    ])
    func `a module outside the profile has a result without Wasmtime's words`(
        fields: String, ending: WebAssemblyResult.Ending
    ) throws {
        let result = try task(module: fields).result()
        #expect(WebAssemblyResult(result).ending == ending)
        #expect(result.work == 0 && result.log.isEmpty)
    }

    @Test func `an unknown import is named`() throws {
        let result = try task("", fields: "(import \"env\" \"connect\" (func))").result()
        #expect(
            WebAssemblyResult(result).reason
                == "imports env.connect, which is not in WASI preview 1"
        )
    }

    @Test func `memory grows exactly to the limit, and output may fill its limit`() throws {
        var task = try task(
            """
            (loop (br_if 0 (i32.ne (memory.grow (i32.const 1)) (i32.const -1))))
            (i32.store (i32.const 0) (memory.size)) \(write(4))
            """)
        task.limits.outputByteCount = 4
        let result = try task.result()
        #expect(result.status == 0 && result.output == [0, 1, 0, 0])
    }

    @Test func `a buffer outside the memory is an error for the program`() throws {
        let task = try task(
            """
            (i32.store (i32.const 8) (i32.const 65535)) (i32.store (i32.const 12) (i32.const -1))
            (i32.store8 (i32.const 0)
              (call $write (i32.const 1) (i32.const 8) (i32.const 1) (i32.const 16)))
            (i32.store8 (i32.const 1)
              (call $write (i32.const 1) (i32.const -4) (i32.const 1) (i32.const 16)))
            \(write(2))
            """)
        #expect(try task.result().output == [21, 21])
    }
}
