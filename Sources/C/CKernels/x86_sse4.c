// x86-64-v2 target, for CPUs without AVX2. It has 16 registers of 4 floats.
#if defined(__x86_64__)
#include <immintrin.h>

#define LANES 4
#define TARGET __attribute__((target("sse4.2")))
#define ALIGNED_STACK
#define OWN_ARITHMETIC "sse4_arithmetic.h"
#define ROWS 6
#define FULL_ROWS 1
#define PAIR_ROWS 0
#define TURN_ROWS 0
#define STREAMS 1
#define SIDE_ROWS 1
#define PREFETCH_INPUTS 16
#define PAST_CACHES 1
#define LEVEL_KERNELS bored_sse4_kernels

#define BYTES_OFFSET 0
#define LOOK_UP(table, codes) ((lanes_u)_mm_shuffle_epi8((__m128i)(table), (__m128i)(codes)))
#define DOT_SUMS 4
#define VALUE_SUMS 8
#define UNPACKS(traits) 1
#define UNPACKED_ROWS 3
#define UNPACKED_SUMS 8
#define KEEP(sum) __asm__ volatile("" : "+x"(sum))
#define ROW_STREAMS 1
#define PASS_STREAMS 1
#define DOT_PREFETCH 0
#define BYTES_AHEAD 0
#define FIRST_PASS_AHEAD 2048
#define SHORT_SUMS 1
#define INTRINSIC(name) _mm_##name
typedef int16_t lanes_s __attribute__((ext_vector_type(8)));
#define PRODUCTS(weights, x) ((lanes_s)_mm_maddubs_epi16((__m128i)(weights), (__m128i)(x)))
#define WIDEN(sum, products) \
    ((sum) + (lanes_i)_mm_madd_epi16((__m128i)(products), _mm_set1_epi16(1)))
// As in x86_avx2.c, the weights' signs move to x, and the benchmark skips widening.
#define DOT(sum, weights, x)                         \
    WIDEN(                                           \
        sum, PRODUCTS(                               \
                 _mm_abs_epi8((__m128i)(weights)),   \
                 _mm_sign_epi8((__m128i)(x), (__m128i)(weights))))
#define PROBE_DOT(sum, weights, x) ((lanes_i)((lanes_s)(sum) + PRODUCTS(weights, x)))
#include "lanes.h"
#endif
