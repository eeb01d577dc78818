// Parameters shared by both AVX-512 targets. Their 32 registers of 16 floats fit a tile of 12 rows
// by 32 outputs, or 7 by 64 with the activations as memory operands.
#include <immintrin.h>

#define LANES 16
#define ALIGNED_STACK __attribute__((force_align_arg_pointer))
#define ROWS 12
#define FULL_ROWS 12
#define PAIR_ROWS 7
#define TURN_ROWS 0
#define STREAMS 4
#define SIDE_ROWS 3
#define PREFETCH_INPUTS 16
#define PAIR_PREFETCH_INPUTS 32
#define PAST_CACHES 1

#define LOOK_UP(table, codes) \
    ((lanes_u)_mm512_shuffle_epi8((__m512i)(table), (__m512i)(codes)))
#define DOT_SUMS 12
#define ROW_STREAMS 1
#define PASS_STREAMS 1
#define DOT_PREFETCH 1
#define BYTES_AHEAD 0
