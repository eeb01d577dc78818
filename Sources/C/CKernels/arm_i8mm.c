// ARM target with the 8-bit matrix multiplication extension (smmla). That instruction takes two
// rows at once, so this target has only the quantized matmul of several rows.
#if defined(__aarch64__)
#include "arm.h"

#define TARGET __attribute__((target("dotprod,i8mm")))
#define LEVEL_KERNELS bored_i8mm_kernels
#define QUANTIZED_ONLY
#define SINGLE_ROW_KERNELS bored_dotprod_kernels

#define HAS_SDOT 1
#define HAS_SMMLA 1
#define DOT_SUMS 4
#define UNPACKED_ROWS 4
#define UNPACKED_SUMS 8
#define PROBE_QUADS 2
#define PROBE_DOT(sum, weights, x) \
    ((lanes_i)vmmlaq_s32((int32x4_t)(sum), (int8x16_t)(weights), (int8x16_t)(x)))
#define ADD_QUADS vdotq_s32
#include "lanes.h"
#endif
