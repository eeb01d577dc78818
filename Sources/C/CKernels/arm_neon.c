// NEON target, for every ARMv8.0 CPU. Its registers fit a Float16 tile of 2 rows by 32 outputs, or
// 6 by 16.
#if defined(__aarch64__)
#include "arm.h"

#define TARGET
#define ROWS 6
#define FULL_ROWS 2
#define PAIR_ROWS 0
#define TURN_ROWS 0
#define STREAMS 3
#define SIDE_ROWS 1
#define PREFETCH_INPUTS 16
#define PAST_CACHES 0
#define LEVEL_KERNELS bored_neon_kernels

#define HAS_SDOT 0
#define HAS_SMMLA 0
#define NARROW_QUANTS 32
#define DOT_SUMS 2
#define UNPACKED_ROWS 3
#define UNPACKED_SUMS 6
#define ADD_QUADS add_quads
static inline int32x4_t add_quads(int32x4_t sum, int8x16_t a, int8x16_t b) {
    int32x4_t low = vpaddlq_s16(vmull_s8(vget_low_s8(a), vget_low_s8(b)));
    return vaddq_s32(sum, vpaddq_s32(low, vpaddlq_s16(vmull_high_s8(a, b))));
}
// The peak throughput benchmark skips widening, which a matmul does only once per several products.
#define PROBE_DOT(sum, weights, x) \
    ((lanes_i)add_all_products((int16x8_t)(sum), (int8x16_t)(weights), (int8x16_t)(x)))
static inline int16x8_t add_all_products(int16x8_t sum, int8x16_t weights, int8x16_t x) {
    return vmlal_high_s8(vmlal_s8(sum, vget_low_s8(weights), vget_low_s8(x)), weights, x);
}
#include "lanes.h"
#endif
