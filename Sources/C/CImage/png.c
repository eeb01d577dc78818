#include "canvas.h"

#include <png.h>
#include <setjmp.h>
#include <stdlib.h>
#include <string.h>

struct decoder {
    png_structp reader;
    png_infop info;
    jmp_buf on_error;
    char *reason;
    // The unread part of the file, and how much of it the library may still read.
    const uint8_t *next;
    size_t count, allowance;
    uint8_t *row;
};

static void fail(png_structp reader, const char *text) {
    struct decoder *decoder = png_get_error_ptr(reader);
    bored_image_reject(decoder->reason, text);
    longjmp(decoder->on_error, 1);
}

// libpng's warnings leave the pixels intact, unless it has dropped their transparency.
static void warn(png_structp reader, const char *text) {
    if (strcmp(text, "tRNS: CRC error") == 0) fail(reader, text);
}

static void read_bytes(png_structp reader, png_bytep bytes, size_t count) {
    struct decoder *decoder = png_get_error_ptr(reader);
    if (count > decoder->count) fail(reader, "it ends early");
    if (count > decoder->allowance) fail(reader, "it has more data than pixels");
    memcpy(bytes, decoder->next, count);
    decoder->next += count;
    decoder->count -= count;
    decoder->allowance -= count;
}

// The pixels of one interlacing pass: its first column and row, and the distances between them.
struct pass {
    size_t x, y, x_step, y_step;
};

static const struct pass adam7[] = {
    {0, 0, 8, 8}, {4, 0, 8, 8}, {0, 4, 4, 8}, {2, 0, 4, 4},
    {0, 2, 2, 4}, {1, 0, 2, 2}, {0, 1, 1, 2},
};

// Reads the rows of all passes. Placing them here saves the full RGBA image that libpng's own
// deinterlacing needs.
static void read_passes(
    struct decoder *decoder, const struct pass *passes, int pass_count,
    struct bored_image_layout layout, struct bored_image_output *output) {
    struct canvas canvas = bored_canvas(layout, output);
    size_t pixels_left = layout.width * layout.height;
    for (const struct pass *pass = passes; pass < passes + pass_count; pass++) {
        if (pass->x >= layout.width) continue;
        size_t count = (layout.width - pass->x + pass->x_step - 1) / pass->x_step;
        for (size_t y = pass->y; y < layout.height; y += pass->y_step) {
            pixels_left -= count;
            // With the last row, libpng inflates and discards the rest of the stream, which could
            // take minutes. A row has at most 8 bytes per pixel.
            if (pixels_left == 0) decoder->allowance = 10 * count + 65536;
            png_read_row(decoder->reader, decoder->row, NULL);
            bored_canvas_put(canvas, pass->x, y, pass->x_step, decoder->row, count, channels_rgba);
        }
    }
}

// `decoder` belongs to the caller, because `longjmp` may undo changes to local variables here.
static int decode(
    struct decoder *decoder, struct bored_image_layout layout, struct bored_image_output *output) {
    if (setjmp(decoder->on_error)) return bored_image_corrupt;
    png_structp reader = png_create_read_struct(PNG_LIBPNG_VER_STRING, decoder, fail, warn);
    decoder->reader = reader;
    decoder->info = png_create_info_struct(reader);
    decoder->row = malloc(4 * layout.width);
    if (!decoder->info || !decoder->row) return bored_image_out_of_memory;
    png_set_read_fn(reader, decoder, read_bytes);
    png_set_crc_action(reader, PNG_CRC_ERROR_QUIT, PNG_CRC_WARN_DISCARD);
    // Some encoders declare a smaller window than they use.
    png_set_option(reader, PNG_MAXIMUM_INFLATE_WINDOW, PNG_OPTION_ON);
    // Skips all chunks but IHDR, PLTE, tRNS and IDAT, so text and color profiles are never inflated
    // or stored, and may have any size.
    png_set_keep_unknown_chunks(reader, PNG_HANDLE_CHUNK_NEVER, NULL, -1);
    png_set_chunk_malloc_max(reader, decoder->count);
    png_read_info(reader, decoder->info);
    png_uint_32 width, height;
    int interlacing;
    png_get_IHDR(reader, decoder->info, &width, &height, NULL, NULL, &interlacing, NULL, NULL);
    if (width != layout.width || height != layout.height) fail(reader, OTHER_DIMENSIONS);
    png_set_expand(reader);
    png_set_strip_16(reader);
    png_set_gray_to_rgb(reader);
    png_set_add_alpha(reader, 0xFFFF, PNG_FILLER_AFTER);
    png_read_update_info(reader, decoder->info);
    if (png_get_rowbytes(reader, decoder->info) != 4 * layout.width)
        fail(reader, "its pixel format is invalid");
    if (interlacing == PNG_INTERLACE_NONE) {
        read_passes(decoder, &(struct pass){0, 0, 1, 1}, 1, layout, output);
    } else {
        read_passes(decoder, adam7, 7, layout, output);
    }
    return bored_image_decoded;
}

int bored_decode_png(
    const uint8_t *bytes, size_t count, struct bored_image_layout layout,
    struct bored_image_output *output, char *reason) {
    struct decoder decoder = {.reason = reason, .next = bytes, .count = count, .allowance = count};
    int status = decode(&decoder, layout, output);
    png_destroy_read_struct(&decoder.reader, &decoder.info, NULL);
    free(decoder.row);
    return status;
}
