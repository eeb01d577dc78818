// ARM target with the dot product extension (sdot). It has only the quantized matmul, and shares
// the other kernels with NEON.
#if defined(__aarch64__)
#include "arm.h"

#define TARGET __attribute__((target("dotprod")))
#define LEVEL_KERNELS bored_dotprod_kernels
#define QUANTIZED_ONLY

#define HAS_SDOT 1
#define HAS_SMMLA 0
#define DOT_SUMS 4
#define UNPACKED_ROWS 4
#define UNPACKED_SUMS 8
#define PROBE_DOT(sum, weights, x) \
    ((lanes_i)vdotq_s32((int32x4_t)(sum), (int8x16_t)(weights), (int8x16_t)(x)))
#define ADD_QUADS vdotq_s32
#include "lanes.h"
#endif
