// AVX-512 target without VNNI (Skylake servers). Uses the AVX2 byte dot product at twice the width.
#if defined(__x86_64__) && !defined(BORED_NO_AVX512)
#include "x86_avx512.h"

#define TARGET     \
    __attribute__(( \
        target("avx2,fma,f16c,avx512f,avx512vl,avx512bw,avx512dq"), min_vector_width(512)))
#define LEVEL_KERNELS bored_avx512bw_kernels

// Skylake's hardware prefetcher does not run far enough ahead while the core computes.
#define FIRST_PASS_AHEAD 4096

#define BYTES_OFFSET 0
#define KEEP(sum) __asm__ volatile("" : "+v"(sum))
#define SHORT_SUMS 1
typedef int16_t lanes_s __attribute__((ext_vector_type(32)));
#define PRODUCTS(weights, x) ((lanes_s)_mm512_maddubs_epi16((__m512i)(weights), (__m512i)(x)))
#define WIDEN(sum, products) \
    ((sum) + (lanes_i)_mm512_madd_epi16((__m512i)(products), _mm512_set1_epi16(1)))
// AVX-512 has no vpsignb, so a masked subtraction negates x wherever the weight is negative.
#define DOT(sum, weights, x)                                                \
    WIDEN(                                                                  \
        sum, PRODUCTS(                                                      \
                 _mm512_abs_epi8((__m512i)(weights)),                       \
                 _mm512_mask_sub_epi8(                                      \
                     (__m512i)(x), _mm512_movepi8_mask((__m512i)(weights)), \
                     _mm512_setzero_si512(), (__m512i)(x))))
#define PROBE_DOT(sum, weights, x) ((lanes_i)((lanes_s)(sum) + PRODUCTS(weights, x)))
#include "lanes.h"
#endif
