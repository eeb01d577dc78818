// AVX-512 target with VNNI. Its byte dot product (vpdpbusd) takes the weights as unsigned.
#if defined(__x86_64__) && !defined(BORED_NO_AVX512)
#include "x86_avx512.h"

#define TARGET                                                             \
    __attribute__((                                                        \
        target("avx2,fma,f16c,avx512f,avx512vl,avx512bw,avx512dq,avx512vnni"), \
        min_vector_width(512)))
#define LEVEL_KERNELS bored_avx512_kernels

// Zen 5's hardware prefetcher does not run far enough ahead while the core decodes weights.
#define FIRST_PASS_AHEAD 8192
#define SHARES_FACTORS 1

#define BYTES_OFFSET 128
#define KEEP(sum) ((void)0)
#define SHORT_SUMS 0
#define DOT(sum, weights, x) \
    ((lanes_i)_mm512_dpbusd_epi32((__m512i)(sum), (__m512i)(weights), (__m512i)(x)))
#define PROBE_DOT DOT
#include "lanes.h"
#endif
