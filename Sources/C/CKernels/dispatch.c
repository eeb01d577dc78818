// Runtime dispatch to a SIMD target, and target-independent code.
#include "kernels.h"

#if defined(__aarch64__)
#include <asm/hwcap.h>
#include <sys/auxv.h>
#endif

const struct bored_kernels *bored_kernels(int level) {
    switch (level) {
#if defined(__x86_64__)
    case BORED_SSE4: return &bored_sse4_kernels;
    case BORED_AVX2: return &bored_avx2_kernels;
#ifndef BORED_NO_AVX512
    case BORED_AVX512: return &bored_avx512_kernels;
    case BORED_AVX512BW: return &bored_avx512bw_kernels;
#endif
#elif defined(__aarch64__)
    case BORED_NEON:
    case BORED_DOTPROD:
    case BORED_I8MM: return &bored_neon_kernels;
#endif
    default: return &bored_scalar_kernels;
    }
}

const struct bored_kernels *bored_quantized_kernels(int level) {
#if defined(__aarch64__)
    if (level == BORED_DOTPROD) return &bored_dotprod_kernels;
    if (level == BORED_I8MM) return &bored_i8mm_kernels;
#endif
    return bored_kernels(level);
}

int bored_level_supported(int level) {
    switch (level) {
    case BORED_SCALAR: return 1;
#if defined(__x86_64__)
    case BORED_SSE4: return __builtin_cpu_supports("ssse3") && __builtin_cpu_supports("sse4.2");
    case BORED_AVX2:
        return __builtin_cpu_supports("avx2") && __builtin_cpu_supports("fma")
            && __builtin_cpu_supports("f16c");
#ifndef BORED_NO_AVX512
    case BORED_AVX512BW:
        return bored_level_supported(BORED_AVX2) && __builtin_cpu_supports("avx512f")
            && __builtin_cpu_supports("avx512vl") && __builtin_cpu_supports("avx512bw")
            && __builtin_cpu_supports("avx512dq");
    case BORED_AVX512:
        return bored_level_supported(BORED_AVX512BW) && __builtin_cpu_supports("avx512vnni");
#endif
#elif defined(__aarch64__)
    case BORED_NEON: return 1;
    case BORED_DOTPROD: return (getauxval(AT_HWCAP) & HWCAP_ASIMDDP) != 0;
    case BORED_I8MM:
        return bored_level_supported(BORED_DOTPROD) && getauxval(AT_HWCAP2) & HWCAP2_I8MM;
#endif
    default: return 0;
    }
}

int bored_level_detected(void) {
    static const int levels[] = {
        BORED_I8MM, BORED_DOTPROD, BORED_NEON, BORED_AVX512, BORED_AVX512BW, BORED_AVX2,
        BORED_SSE4};
    for (size_t i = 0; i < sizeof levels / sizeof *levels; i++)
        if (bored_level_supported(levels[i])) return levels[i];
    return BORED_SCALAR;
}

int bored_gathers_quickly;

#if defined(__x86_64__)
#include <cpuid.h>

// Gathers are slow on AMD before Zen 3, and on Intel CPUs with the microcode fix for Downfall,
// which are those from Skylake until Alder Lake brought AVX-VNNI.
__attribute__((constructor)) static void detect_gathers(void) {
    __builtin_cpu_init();
    unsigned a, b, c, d;
    if (__builtin_cpu_is("amd")) {
        // VAES came with Zen 3.
        bored_gathers_quickly = __get_cpuid_count(7, 0, &a, &b, &c, &d) && c & bit_VAES;
    } else {
        bored_gathers_quickly = __get_cpuid_count(7, 1, &a, &b, &c, &d) && a & bit_AVXVNNI;
    }
}
#endif

void bored_multiply(int level, const struct bored_product *product) {
    int is_float = bored_describe_format(product->format).traits & BORED_FLOATS;
    const struct bored_kernels *kernels =
        (is_float ? bored_kernels : bored_quantized_kernels)(level);
    if (kernels != &bored_scalar_kernels) {
        (is_float ? kernels->multiply : kernels->multiply_quantized)(product);
        return;
    }
    // The scalar kernels handle one stream at a time.
    struct bored_product part = *product;
    size_t streams = product->stream_count > 1 ? product->stream_count : 1;
    for (part.stream_count = 1; streams > 0; streams--) {
        (is_float ? kernels->multiply : kernels->multiply_quantized)(&part);
        part.panel_begin += product->stream_distance;
        part.panel_end += product->stream_distance;
    }
}

// The stride is an odd number of cache lines, so that adjacent rows map to different cache sets.
size_t bored_group_stride(size_t input_count) {
    size_t lines = (input_count / BORED_GROUP * sizeof(struct bored_input_group) + 63) / 64;
    // Four groups fill three cache lines.
    while (lines % 2 == 0 || lines % 3) lines++;
    return lines / 3 * 4;
}

void bored_quantize(
    int level, const float *x, size_t count, struct bored_input_group *groups) {
    bored_kernels(level)->quantize(x, count, groups);
}

void bored_rms_norm(
    int level, const float *x, const float *weight, float epsilon, size_t width, float *y) {
    bored_kernels(level)->rms_norm(x, weight, epsilon, width, y);
}

void bored_exponential(int level, const float *x, size_t count, float *y) {
    bored_kernels(level)->exponential(x, count, y);
}

void bored_layer_norm(
    int level, const float *x, const float *weight, const float *bias, float epsilon,
    size_t width, float *y) {
    bored_kernels(level)->layer_norm(x, weight, bias, epsilon, width, y);
}

void bored_activate(
    int level, int function, const float *x, const float *factors, size_t count, float *y) {
    bored_kernels(level)->activate(function, x, factors, count, y);
}

void bored_soft_cap(int level, const float *x, float cap, size_t count, float *y) {
    bored_kernels(level)->soft_cap(x, cap, count, y);
}

void bored_half_from_float(int level, const float *x, size_t count, uint16_t *y) {
    bored_kernels(level)->half_from_float(x, count, y);
}

void bored_float_from_half(int level, const uint16_t *x, size_t count, float *y) {
    bored_kernels(level)->float_from_half(x, count, y);
}

void bored_cache_append(
    int level, const float *key, size_t key_size, const float *value, size_t value_size,
    size_t position, size_t run_size, uint16_t *head) {
    uint16_t *keys = head + position / BORED_WIDTH * BORED_WIDTH * key_size;
    for (size_t first = 0; first < key_size; first += BORED_WIDTH) {
        size_t count = key_size - first < BORED_WIDTH ? key_size - first : BORED_WIDTH;
        uint16_t halves[BORED_WIDTH];
        bored_kernels(level)->half_from_float(key + first, count, halves);
        for (size_t i = 0; i < count; i++)
            keys[(first + i) * BORED_WIDTH + position % BORED_WIDTH] = halves[i];
    }
    uint16_t *values = head + run_size * key_size + position * BORED_WIDTH;
    for (size_t first = 0; first < value_size; first += BORED_WIDTH) {
        size_t count = value_size - first < BORED_WIDTH ? value_size - first : BORED_WIDTH;
        bored_kernels(level)->half_from_float(value + first, count, values + first * run_size);
    }
}

uint64_t bored_read_probe(int level, const void *bytes, size_t byte_count) {
    return bored_kernels(level)->read_probe(bytes, byte_count);
}

size_t bored_multiply_probe(int level, int is_quantized, size_t rounds, int32_t *result) {
    return bored_quantized_kernels(level)->multiply_probe(is_quantized, rounds, result);
}

void bored_read_delta(int level, const struct bored_delta *delta) {
    bored_kernels(level)->delta(delta);
}

void bored_scan_states(int level, const struct bored_scan *scan) {
    bored_kernels(level)->scan(scan);
}

void bored_convolve(int level, const struct bored_convolution *convolution) {
    bored_kernels(level)->convolve(convolution);
}

void bored_multiply_floats(int level, const struct bored_float_product *product) {
    bored_kernels(level)->multiply_floats(product);
}

void bored_unpack_panel(
    int level, int format, const uint8_t *panel, size_t first, size_t count, float *y,
    size_t stride) {
    bored_kernels(level)->unpack_panel(format, panel, first, count, y, stride);
}
