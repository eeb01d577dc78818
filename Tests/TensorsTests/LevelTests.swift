import Primitives
import Tensors
import Testing

/// One test for each SIMD target, so that a run lists the targets that its CPU could not check.
/// The other kernel tests loop over the supported targets only.
struct LevelTests {
    @Test(.enabled(if: KernelLevel.avx2.isSupported, "needs hardware: a CPU with AVX2"))
    func `the AVX2 kernels give the scalar bits`() { compare(.avx2) }

    @Test(
        .enabled(
            if: KernelLevel.avx512bw.isSupported,
            "needs hardware: a CPU with AVX-512, and a release build"))
    func `the AVX-512BW kernels give the scalar bits`() { compare(.avx512bw) }

    @Test(
        .enabled(
            if: KernelLevel.avx512.isSupported,
            "needs hardware: a CPU with AVX-512 VNNI, and a release build"))
    func `the AVX-512 VNNI kernels give the scalar bits`() { compare(.avx512) }

    @Test(
        .enabled(
            if: KernelLevel.neon.isSupported,
            "needs hardware: an ARM CPU (Scripts/checks/check-arm64.sh emulates one)"))
    func `the NEON kernels give the scalar bits`() { compare(.neon) }

    @Test(
        .enabled(
            if: KernelLevel.dotprod.isSupported,
            "needs hardware: ARM with dotprod (Scripts/checks/check-arm64.sh emulates one)"))
    func `the dotprod kernels give the scalar bits`() { compare(.dotprod) }

    @Test(
        .enabled(
            if: KernelLevel.i8mm.isSupported,
            "needs hardware: ARM with i8mm (Scripts/checks/check-arm64.sh emulates one)"))
    func `the i8mm kernels give the scalar bits`() { compare(.i8mm) }

    private func compare(_ level: KernelLevel) {
        var random = SeededRandom(seed: 1)
        let halves = random.numbers(33 * 64).map { Float16($0).bitPattern }
        let (weights, x) = (matrix(halves, outputs: 33, inputs: 64), random.numbers(2 * 64))
        #expect(
            bits(product(Kernels(level: level), weights, x, rows: 2))
                == bits(product(scalar, weights, x, rows: 2)))
    }
}
