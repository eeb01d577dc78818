import Primitives
public import Tasks

/// The test vector of the "wasm-1" profile. A worker runs it before its first WebAssembly task, and
/// takes none if its Wasmtime computes or counts fuel differently.
public enum WebAssemblyVector {
    /// The module of Tests/Vectors/wasm-1.wat, in hexadecimal.
    private static let module = """
        0061736d0100000001110360047f7f7f7f017f60017f017f60000002230116776173695f736e6170\
        73686f745f70726576696577310866645f7772697465000003030201020404017000010503010001\
        070a01065f737461727400020907010041000b01010a78020a002000411f6c41076a0b6b01017f41\
        0140001a41104101418827fc0b0041c03e4100418827fc0a000041104110fd000400fde101fde301\
        fd0b0400411441082a020041082a0200953802000340411041102802004100110100360200200041\
        016a220041e400490d000b410141004101410810001a0b0b0e010041000b081000000010000000
        """

    public static let task = WebAssemblyTask(
        module: Blob(bytes(hexadecimal: module) ?? []),
        limits: WebAssemblyLimits(fuel: 100_000, memoryByteCount: 1 << 20, outputByteCount: 16),
        profile: .wasm1)

    public static let result = TaskResult(
        work: 11_930 * WebAssemblyResult.workPerFuel,
        output: bytes(hexadecimal: "c0b353810000c07f0000c07f0000c07f") ?? [])
}
