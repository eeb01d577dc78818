// Packs rows of GGML blocks into panels (arithmetic.md, "Panels"). A format has a packing
// function of its own only if it is BORED_REGROUPED.
#include "formats.h"

/// Byte offset of input i = 4 * quad + j within a group laid out as [quad][32][4].
static size_t place(size_t i, size_t lane) { return i / 4 * WORDS + lane * 4 + i % 4; }

static void set_nibble(uint8_t *group, size_t i, size_t lane, unsigned value) {
    // Two quads share each byte. The even quad takes the low nibble.
    size_t quad = i / 4;
    group[place(quad / 2 * 4 + i % 4, lane)] |= (uint8_t)(value << (quad % 2 * 4));
}

static void pack_nibbles(
    const uint8_t *quants, size_t group_index, size_t lane, uint8_t *group) {
    // ggml packs 64 weights into 32 bytes, with the first 32 in the low nibbles.
    const uint8_t *bytes = quants + group_index / 2 * 32;
    for (size_t i = 0; i < GROUP; i++)
        set_nibble(group, i, lane, bytes[i] >> (group_index % 2 * 4) & 15u);
}

static void pack_q8(const uint8_t *block, size_t lane, uint8_t *target) {
    memcpy(target + 2 * lane, block, 2);
    for (size_t i = 0; i < GROUP; i++) target[HALVES + place(i, lane)] = block[2 + i];
}

static void pack_q4(const uint8_t *block, size_t lane, uint8_t *target) {
    memcpy(target + 2 * lane, block, 2);
    for (size_t i = 0; i < GROUP; i++)
        set_nibble(target + HALVES, i, lane, block[2 + i % 16] >> (i / 16 * 4) & 15u);
}

static void pack_mxfp4(const uint8_t *block, size_t lane, uint8_t *target) {
    for (size_t part = 0; part < 2; part++, block += 17) {
        target[part * BORED_WIDTH + lane] = block[0];
        uint8_t *group = target + HALVES + part * NIBBLES;
        for (size_t i = 0; i < GROUP; i++)
            set_nibble(group, i, lane, block[1 + i % 16] >> (i / 16 * 4) & 15u);
    }
}

static void pack_q4_k(const uint8_t *block, size_t lane, uint8_t *target, int has_high_bits) {
    memcpy(target + 2 * lane, block, 2);
    memcpy(target + HALVES + 2 * lane, block + 2, 2);
    for (size_t word = 0; word < 3; word++)
        memcpy(target + 2 * HALVES + word * WORDS + 4 * lane, block + 4 + 4 * word, 4);
    const uint8_t *high = block + 16, *quants = has_high_bits ? block + 48 : high;
    for (size_t g = 0; g < 8; g++) {
        uint8_t *group = target + K_HEADER + g * (has_high_bits ? NIBBLES + WORDS : NIBBLES);
        pack_nibbles(quants, g, lane, group);
        if (!has_high_bits) continue;
        for (size_t i = 0; i < GROUP; i++)
            group[NIBBLES + 4 * lane + i % 4] |= (uint8_t)((high[i] >> g & 1u) << i / 4);
    }
}

static void pack_q6_k(const uint8_t *block, size_t lane, uint8_t *target) {
    memcpy(target + 2 * lane, block + 208, 2);
    for (size_t part = 0; part < 16; part++)
        target[HALVES + part * BORED_WIDTH + lane] = block[192 + part];
    for (size_t g = 0; g < 8; g++) {
        uint8_t *group = target + Q6_K_HEADER + g * (NIBBLES + 2 * WORDS);
        for (size_t i = 0; i < GROUP; i++) {
            unsigned low = block[g / 4 * 64 + g % 2 * 32 + i] >> (g % 4 / 2 * 4) & 15u;
            unsigned high = block[128 + g / 4 * 32 + i] >> (g % 4 * 2) & 3u;
            set_nibble(group, i, lane, low);
            size_t quad = i / 4;
            group[NIBBLES + quad / 4 * WORDS + 4 * lane + i % 4] |=
                (uint8_t)(high << quad % 4 * 2);
        }
    }
}

static void pack_pq2(const uint8_t *block, size_t lane, uint8_t *target) {
    memcpy(target + 2 * lane, block, 2);
    // Each of a block's bytes is a quad. Four quads share a word, with a byte for each input.
    for (size_t quad = 0; quad < 32; quad++)
        for (size_t j = 0; j < QUAD; j++)
            target[HALVES + quad / 4 * WORDS + 4 * lane + j] |=
                (uint8_t)((block[2 + quad] >> 2 * j & 3u) << quad % 4 * 2);
}

static void pack_f8(const uint8_t *block, size_t lane, uint8_t *target) {
    memcpy(target + 4 * lane, block, 4);
    for (size_t i = 0; i < F8_INPUTS; i++) target[WORDS + i * ROW_OF_BYTES + lane] = block[4 + i];
}

/// Interleaves a GGML block with the panel's other 31, word by word. If its size is not a multiple
/// of four, the Float16 scale is taken out and follows the words.
static void interleave(
    const struct bored_format *shape, const uint8_t *block, size_t lane, uint8_t *target) {
    size_t words = (size_t)shape->block_bytes / 4;
    if (shape->block_bytes % 4) {
        memcpy(target + words * WORDS + 2 * lane, block + shape->scale_at, 2);
        block += shape->scale_at == 0 ? 2 : 0;
    }
    for (size_t i = 0; i < words; i++) memcpy(target + i * WORDS + 4 * lane, block + 4 * i, 4);
}

/// Packs Float16 weights in column tiles, so that the working set stays in L1.
static void pack_halves(
    const uint8_t *rows, size_t first_output, size_t row_count, size_t input_count,
    uint8_t *panels) {
    enum { TOGETHER = 64 };
    for (size_t start = 0; start < input_count; start += TOGETHER) {
        size_t end = start + TOGETHER < input_count ? start + TOGETHER : input_count;
        for (size_t row = 0; row < row_count; row++) {
            size_t output = first_output + row;
            uint8_t *target = panels + 2 * (output % BORED_WIDTH)
                + output / BORED_WIDTH * bored_panel_bytes(BORED_FLOAT16, input_count);
            for (size_t i = start; i < end; i++)
                memcpy(target + 2 * i * BORED_WIDTH, rows + 2 * (row * input_count + i), 2);
        }
    }
}

void bored_pack(
    int format, const uint8_t *rows, size_t first_output, size_t row_count, size_t input_count,
    uint8_t *panels) {
    const struct bored_format *shape = &bored_formats[format];
    size_t blocks = input_count / shape->block_inputs;
    if (format == BORED_FLOAT16) {
        pack_halves(rows, first_output, row_count, input_count, panels);
        return;
    }
    for (size_t row = 0; row < row_count; row++) {
        size_t output = first_output + row, lane = output % BORED_WIDTH;
        uint8_t *panel = panels + output / BORED_WIDTH * bored_panel_bytes(format, input_count);
        for (size_t i = 0; i < blocks; i++) {
            const uint8_t *block = rows + (row * blocks + i) * shape->block_bytes;
            uint8_t *target = panel + i * shape->block_bytes * BORED_WIDTH;
            switch (format) {
            case BORED_Q8_0: pack_q8(block, lane, target); break;
            case BORED_Q4_0: pack_q4(block, lane, target); break;
            case BORED_Q4_K: pack_q4_k(block, lane, target, 0); break;
            case BORED_Q5_K: pack_q4_k(block, lane, target, 1); break;
            case BORED_Q6_K: pack_q6_k(block, lane, target); break;
            case BORED_MXFP4: pack_mxfp4(block, lane, target); break;
            case BORED_PQ2_0: pack_pq2(block, lane, target); break;
            case BORED_F8_E4M3: pack_f8(block, lane, target); break;
            default: interleave(shape, block, lane, target); break;
            }
        }
    }
}
