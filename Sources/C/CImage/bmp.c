// Uncompressed Windows bitmaps, which is what the Windows clipboard holds. The caller has checked
// the bit depth, and that the file has all its rows.
#include "canvas.h"

#include <stdlib.h>

// Reads a little-endian integer. Bytes past the end of the file count as 0.
static uint32_t field(const uint8_t *bytes, size_t count, size_t offset, size_t size) {
    uint32_t value = 0;
    for (size_t i = 0; i < size && offset + i < count; i++)
        value |= (uint32_t)bytes[offset + i] << 8 * i;
    return value;
}

// The bits of `value` under a mask, scaled to 0 ... 255.
static uint8_t sample(uint32_t value, uint32_t mask) {
    return mask ? (uint8_t)((uint64_t)(value & mask) * 255 / mask) : 0;
}

int bored_decode_bmp(
    const uint8_t *bytes, size_t count, struct bored_image_layout layout,
    struct bored_image_output *output, char *reason) {
    size_t start = field(bytes, count, 10, 4), header_size = field(bytes, count, 14, 4);
    size_t depth = field(bytes, count, 28, 2), row_size = (layout.width * depth + 31) / 32 * 4;
    bool is_top_down = field(bytes, count, 22, 4) >> 31;
    uint32_t masks[4] = {0xFF0000, 0xFF00, 0xFF, 0};
    if (depth == 16) masks[0] = 0x7C00, masks[1] = 0x3E0, masks[2] = 0x1F;
    if (field(bytes, count, 30, 4) == 3)
        for (size_t c = 0; c < (header_size >= 56 ? 4 : 3); c++)
            masks[c] = field(bytes, count, 54 + 4 * c, 4);
    // Some programs declare an alpha channel and leave it at 0.
    uint32_t alphas = 0;
    for (size_t y = 0; y < layout.height && masks[3] && !alphas; y++)
        for (size_t x = 0, row = start + y * row_size; x < layout.width; x++)
            alphas |= masks[3] & field(bytes, count, row + x * depth / 8, depth / 8);
    uint8_t *row = malloc(4 * layout.width);
    if (!row) return bored_image_out_of_memory;
    struct canvas canvas = bored_canvas(layout, output);
    for (size_t y = 0; y < layout.height; y++) {
        for (size_t x = 0; x < layout.width; x++) {
            uint32_t value =
                field(bytes, count, start + y * row_size + x * depth / 8, (depth + 7) / 8);
            if (depth <= 8) {
                size_t index = value >> (8 - depth - x * depth % 8) & ((1u << depth) - 1);
                value = field(bytes, count, 14 + header_size + 4 * index, 3);
            }
            for (int c = 0; c < 3; c++) row[4 * x + c] = sample(value, masks[c]);
            row[4 * x + 3] = alphas ? sample(value, masks[3]) : 255;
        }
        size_t target = is_top_down ? y : layout.height - 1 - y;
        bored_canvas_put(canvas, 0, target, 1, row, layout.width, channels_rgba);
    }
    free(row);
    return bored_image_decoded;
}
