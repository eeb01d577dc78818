// NEON target. Its 32 registers of 4 floats fit a tile of 2 rows by 32 outputs, or 6 by 16.
#if defined(__aarch64__)
#include <arm_neon.h>

#define LANES 4
#define TARGET
#define ALIGNED_STACK
#define ROWS 6
#define FULL_ROWS 2
#define PAIR_ROWS 0
#define TURN_ROWS 0
#define STREAMS 3
#define SIDE_ROWS 1
#define PREFETCH_INPUTS 16
#define PAST_CACHES 0
#define LEVEL_KERNELS bored_neon_kernels

#define BYTES_OFFSET 0
#define LOOK_UP(table, codes) ((lanes_u)vqtbl1q_u8((uint8x16_t)(table), (uint8x16_t)(codes)))
#define ZIP_LOW(a, b) ((lanes_u)vzip1q_u8((uint8x16_t)(a), (uint8x16_t)(b)))
#define ZIP_HIGH(a, b) ((lanes_u)vzip2q_u8((uint8x16_t)(a), (uint8x16_t)(b)))
#define LOOK_UP_256(table, bytes) ((lanes_u)look_up_in_quarters(table, (uint8x16_t)(bytes)))
static inline uint8x16_t look_up_in_quarters(const uint8_t *table, uint8x16_t indices) {
    uint8x16_t bytes = vqtbl4q_u8(vld1q_u8_x4(table), indices);
    for (uint8_t first = 64; first; first += 64)
        bytes = vqtbx4q_u8(bytes, vld1q_u8_x4(table + first), indices - vdupq_n_u8(first));
    return bytes;
}
#define DOT_SUMS 12
#define UNPACKED_ROWS 4
#define UNPACKED_SUMS 16
#define KEEP(sum) ((void)0)
#define ROW_STREAMS 1
#define PASS_STREAMS 1
#define DOT_PREFETCH 0
#define BYTES_AHEAD 0
#define SHORT_SUMS 0

// The same instructions handle signed bytes and unsigned bytes below 64, and every AArch64 CPU has
// them.
#define DOT(sum, weights, x)                                                            \
    ((sum)                                                                                   \
     + (lanes_i)vpaddq_s32(                                                                  \
         vpaddlq_s16(vmull_s8(vget_low_s8((int8x16_t)(weights)), vget_low_s8((int8x16_t)(x)))), \
         vpaddlq_s16(vmull_high_s8((int8x16_t)(weights), (int8x16_t)(x)))))
#define PROBE_DOT DOT
#include "lanes.h"
#endif
