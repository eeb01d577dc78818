// Parameters shared by the ARM targets, which have 32 registers of 4 floats.
#include <arm_neon.h>

#define LANES 4
#define ALIGNED_STACK

#define LOOK_UP(table, codes) ((lanes_u)vqtbl1q_u8((uint8x16_t)(table), (uint8x16_t)(codes)))
#define SHIFT_BYTES(word, count) ((lanes_u)((lanes_bytes)(word) >> (uint8_t)(count)))
#define OWN_DOTS "arm_dots.h"
#define UNPACKS_ALL 1
#define BYTES_OFFSET 0
#define SHORT_SUMS 0
#define KEEP(sum) __asm__ volatile("" : "+w"(sum))
#define VALUE_SUMS 16
#define WEIGH(sum, weights, values) \
    ((lanes_i)ADD_QUADS((int32x4_t)(sum), (int8x16_t)(weights), (int8x16_t)(values)))
#define ROW_STREAMS 1
#define PASS_STREAMS 1
#define DOT_PREFETCH 0
#define BYTES_AHEAD 0
