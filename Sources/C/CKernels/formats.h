#pragma once
// Panel layout of each quantized format (Protocol.md, exact-1, "Panels").
#include "kernels.h"

struct bored_shape {
    /// Weights and bytes per block of one output, as in ggml.
    size_t block_inputs, block_bytes;
    /// Sizes in a panel, in bytes: a block's header (its scales), and each of its groups.
    size_t head_bytes, group_bytes;
};

enum {
    GROUP = BORED_GROUP,
    SUPER_GROUPS = 8,
    SUPER = SUPER_GROUPS * GROUP,
    /// Inputs per quad, and quads per group.
    QUAD = 4,
    QUADS = GROUP / QUAD,
    /// Sizes in bytes across a panel's 32 outputs: one Float16 each, one 32-bit word each, and the
    /// low nibbles of one group.
    HALVES = 2 * BORED_WIDTH,
    WORDS = 4 * BORED_WIDTH,
    NIBBLES = 4 * WORDS,
};

static const struct bored_shape bored_shapes[BORED_FORMAT_COUNT] = {
    [BORED_FLOAT16] = {1, 2, 0, 0},
    [BORED_Q8_0] = {GROUP, 34, HALVES, 8 * WORDS},
    [BORED_Q4_0] = {GROUP, 18, HALVES, NIBBLES},
    [BORED_Q4_K] = {SUPER, 144, 2 * HALVES + 3 * WORDS, NIBBLES},
    [BORED_Q5_K] = {SUPER, 176, 2 * HALVES + 3 * WORDS, NIBBLES + WORDS},
    [BORED_Q6_K] = {SUPER, 210, HALVES + 4 * WORDS, NIBBLES + 2 * WORDS},
    [BORED_MXFP4] = {2 * GROUP, 34, HALVES, NIBBLES},
};

/// 16-byte lookup table from an MXFP4 code to twice its value, plus an offset that makes every
/// entry non-negative.
enum { BORED_MXFP4_OFFSET = 12 };
static const uint32_t bored_mxfp4_table[4] = {0x0F0E0D0C, 0x18141210, 0x090A0B0C, 0x00040608};
