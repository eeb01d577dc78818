// AVX2 target. Its 16 registers of 8 floats fit a tile of 2 rows by 32 outputs, or 6 by 16.
#if defined(__x86_64__)
#include <immintrin.h>

#define LANES 8
#define TARGET __attribute__((target("avx2,fma,f16c")))
#define ALIGNED_STACK __attribute__((force_align_arg_pointer))
#define ROWS 6
#define FULL_ROWS 2
#define PAIR_ROWS 0
#define TURN_ROWS 4
#define STREAMS 3
#define SIDE_ROWS 1
#define PREFETCH_INPUTS 16
#define PAST_CACHES 1
#define LEVEL_KERNELS bored_avx2_kernels

#define BYTES_OFFSET 0
#define LOOK_UP(table, codes) \
    ((lanes_u)_mm256_shuffle_epi8((__m256i)(table), (__m256i)(codes)))
#define ZIP_LOW(a, b) ((lanes_u)_mm256_unpacklo_epi8((__m256i)(a), (__m256i)(b)))
#define ZIP_HIGH(a, b) ((lanes_u)_mm256_unpackhi_epi8((__m256i)(a), (__m256i)(b)))
#define GATHER(table, index) \
    ((lanes_u)_mm256_i32gather_epi32((const int *)(table), (__m256i)(index), 4))
#define DOT_SUMS 12
#define VALUE_SUMS 8
#define UNPACKED_ROWS 4
#define UNPACKED_SUMS 8
#define KEEP(sum) __asm__ volatile("" : "+x"(sum))
#define ROW_STREAMS 3
#define PASS_STREAMS 2
#define DOT_PREFETCH 1
#define BYTES_AHEAD 1024
#define IN_PHASES 1
#define SHARES_FACTORS 1
#define PASS_ROWS 5
#define SHORT_SUMS 1
#define INTRINSIC(name) _mm256_##name
typedef int16_t lanes_s __attribute__((ext_vector_type(16)));
#define PRODUCTS(weights, x) ((lanes_s)_mm256_maddubs_epi16((__m256i)(weights), (__m256i)(x)))
#define WIDEN(sum, products) \
    ((sum) + (lanes_i)_mm256_madd_epi16((__m256i)(products), _mm256_set1_epi16(1)))
// maddubs needs one unsigned operand, so multiply |weights| by x with the weights' signs applied.
// Two products of 128 * 127 fit in 16 bits.
#define DOT(sum, weights, x)                                 \
    WIDEN(                                                   \
        sum, PRODUCTS(                                       \
                 _mm256_abs_epi8((__m256i)(weights)),        \
                 _mm256_sign_epi8((__m256i)(x), (__m256i)(weights))))
// The peak throughput benchmark skips widening, which a matmul does only once per several products.
#define PROBE_DOT(sum, weights, x) ((lanes_i)((lanes_s)(sum) + PRODUCTS(weights, x)))
#include "lanes.h"
#endif
