// What both levels of AVX-512 share. Thirty-two registers of sixteen floats: twelve rows of 32
// outputs, or seven of 64, whose inputs products take from memory.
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
