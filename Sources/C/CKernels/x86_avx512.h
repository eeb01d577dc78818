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
#define ZIP_LOW(a, b) ((lanes_u)_mm512_unpacklo_epi8((__m512i)(a), (__m512i)(b)))
#define ZIP_HIGH(a, b) ((lanes_u)_mm512_unpackhi_epi8((__m512i)(a), (__m512i)(b)))
#define GATHER(table, index) ((lanes_u)_mm512_i32gather_epi32((__m512i)(index), table, 4))
#define DOT_SUMS 12
#define VALUE_SUMS 8
#define UNPACKED_ROWS 6
#define UNPACKED_SUMS 12
#define ROW_STREAMS 1
#define PASS_STREAMS 1
#define DOT_PREFETCH 1
#define BYTES_AHEAD 0
