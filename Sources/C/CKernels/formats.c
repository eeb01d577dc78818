// Reads single weights from panels, with the scalar build of the decoders.
#include "formats.h"

#define FORMAT_NAME(name, ...) #name,
static const char *const names[] = {"F16", BORED_ALL_FORMATS(FORMAT_NAME)};

const char *bored_format_name(int format) { return names[format]; }
struct bored_format bored_describe_format(int format) { return bored_formats[format]; }

size_t bored_panel_bytes(int format, size_t input_count) {
    const struct bored_format *shape = &bored_formats[format];
    return input_count / shape->block_inputs * shape->block_bytes * BORED_WIDTH;
}

// MARK: what decoders.h needs, for one lane

#define INLINE static inline
/// A block of a quantized panel, and the output to read from it.
typedef struct {
    const uint8_t *bytes;
    int lane;
} panel_block;
typedef uint32_t lanes_u;
typedef float lanes_f;

INLINE uint32_t little_endian(const uint8_t *bytes, int count) {
    uint32_t value = 0;
    for (int i = 0; i < count; i++) value |= (uint32_t)bytes[i] << 8 * i;
    return value;
}

INLINE float float_of(uint32_t n) { return (float)(int32_t)n; }
INLINE float float_of_bits(uint32_t bits) { return bored_float_of_bits(bits); }
INLINE uint32_t larger(uint32_t m, uint32_t n) { return (int32_t)m > (int32_t)n ? m : n; }
#define gather(b, table, index) (table)[index]

INLINE float float_of_half(uint32_t bits) {
    uint16_t half = (uint16_t)bits;
    float value;
    bored_scalar_kernels.float_from_half(&half, 1, &value);
    return value;
}

INLINE uint32_t look_up(const uint8_t *table, uint32_t codes) {
    uint32_t bytes = 0;
    for (int i = 0; i < 32; i += 8) bytes |= (uint32_t)table[codes >> i & 15u] << i;
    return bytes;
}

INLINE uint32_t byte_at(panel_block b, int offset) { return b.bytes[offset + b.lane]; }
INLINE uint32_t signed_byte_at(panel_block b, int offset) { return (int8_t)byte_at(b, offset); }

INLINE uint32_t word_at(panel_block b, int offset) {
    return little_endian(b.bytes + offset + 4 * b.lane, 4);
}

INLINE float half_at(panel_block b, int offset) {
    return float_of_half(little_endian(b.bytes + offset + 2 * b.lane, 2));
}

#include "codebooks.h"
#include "decoders.h"

// MARK: reading panels

void bored_read_group(
    int format, const uint8_t *panel, size_t index, size_t lane, struct bored_group *out) {
    const struct bored_format *shape = &bored_formats[format];
    const size_t per_block = shape->block_inputs / GROUP;
    const int g = (int)(index % per_block), parts = parts_of_group(shape->traits);
    panel_block block = {panel + index / per_block * shape->block_bytes * BORED_WIDTH, (int)lane};
    for (int p = 0; p < QUADS / 2; p++) {
        quad_pair pair = read_quads(format, block, g, p);
        for (int j = 0; j < 2 * QUAD; j++) {
            uint32_t quad = j < QUAD ? pair.even : pair.odd;
            out->quants[2 * QUAD * p + j] = (int8_t)((quad >> j % QUAD * 8) - shape->zero_point);
        }
    }
    for (int half = 0; half < 2; half++) {
        part_factors factors = read_factors(format, block, g * parts + half % parts);
        out->scales[half] = factors.scale;
        out->minimums[half] = factors.minimum;
    }
}

uint16_t bored_read_half(int format, const uint8_t *panel, size_t input, size_t lane) {
    if (format == BORED_FLOAT16)
        return (uint16_t)little_endian(panel + input * HALVES + 2 * lane, 2);
    panel_block block = {panel + input / F8_INPUTS * F8_BLOCK, (int)lane};
    uint32_t byte = signed_byte_at(block, WORDS + (int)(input % F8_INPUTS) * ROW_OF_BYTES);
    float scale = float_of_bits(word_at(block, 0)) * F8_SHRINKAGE;
    float weight = float_of_half(shrunk_half_of_f8(byte)) * scale;
    uint16_t half;
    bored_scalar_kernels.half_from_float(&weight, 1, &half);
    return half;
}

static const uint8_t *panel_of(
    int format, const uint8_t *panels, size_t input_count, size_t output) {
    return panels + output / BORED_WIDTH * bored_panel_bytes(format, input_count);
}

void bored_unpack_row(
    int format, const uint8_t *panels, size_t input_count, size_t output, float *y) {
    const uint8_t *panel = panel_of(format, panels, input_count, output);
    size_t lane = output % BORED_WIDTH;
    if (bored_formats[format].traits & BORED_FLOATS) {
        for (size_t i = 0; i < input_count; i++)
            y[i] = float_of_half(bored_read_half(format, panel, i, lane));
        return;
    }
    for (size_t index = 0; index < input_count / GROUP; index++) {
        struct bored_group group;
        bored_read_group(format, panel, index, lane, &group);
        for (size_t i = 0; i < GROUP; i++) {
            float scaled = group.scales[i / (GROUP / 2)] * (float)group.quants[i];
            y[index * GROUP + i] = scaled - group.minimums[i / (GROUP / 2)];
        }
    }
}

void bored_stored_halves(
    int format, const uint8_t *panels, size_t input_count, size_t output, uint16_t *y) {
    const uint8_t *panel = panel_of(format, panels, input_count, output);
    for (size_t i = 0; i < input_count; i++)
        y[i] = bored_read_half(format, panel, i, output % BORED_WIDTH);
}

void bored_stored_quants(
    int format, const uint8_t *panels, size_t input_count, size_t output, int8_t *quants,
    float *scales, float *minimums) {
    const uint8_t *panel = panel_of(format, panels, input_count, output);
    for (size_t index = 0; index < input_count / GROUP; index++) {
        struct bored_group group;
        bored_read_group(format, panel, index, output % BORED_WIDTH, &group);
        memcpy(quants + index * GROUP, group.quants, sizeof group.quants);
        memcpy(scales + 2 * index, group.scales, sizeof group.scales);
        memcpy(minimums + 2 * index, group.minimums, sizeof group.minimums);
    }
}
