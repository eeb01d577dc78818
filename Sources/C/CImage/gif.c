#include "canvas.h"

#include <gif_lib.h>
#include <stdlib.h>
#include <string.h>

// The unread part of the file.
struct source {
    const uint8_t *next;
    size_t count;
};

static int read_bytes(GifFileType *gif, GifByteType *bytes, int wanted) {
    struct source *source = gif->UserData;
    size_t count = (size_t)wanted < source->count ? (size_t)wanted : source->count;
    memcpy(bytes, source->next, count);
    source->next += count;
    source->count -= count;
    return (int)count;
}

static int failure(int error, char *reason) {
    if (error == D_GIF_ERR_NOT_ENOUGH_MEM) return bored_image_out_of_memory;
    bool is_short = error == D_GIF_ERR_READ_FAILED || error == D_GIF_ERR_EOF_TOO_SOON;
    return bored_image_reject(reason, is_short ? "its data ends early" : "its data is invalid");
}

// Reads up to the first frame's pixels, and finds the index of its transparent color, if any.
static bool read_headers(GifFileType *gif, int *transparent) {
    GifRecordType type;
    while (DGifGetRecordType(gif, &type) == GIF_OK) {
        if (type != EXTENSION_RECORD_TYPE)
            return type == IMAGE_DESC_RECORD_TYPE && DGifGetImageHeader(gif) == GIF_OK;
        int code;
        // Each block starts with its length.
        GifByteType *block;
        if (DGifGetExtension(gif, &code, &block) != GIF_OK) return false;
        if (code == GRAPHICS_EXT_FUNC_CODE && block && block[0] >= 4)
            *transparent = block[1] & 1 ? block[4] : NO_TRANSPARENT_COLOR;
        while (block)
            if (DGifGetExtensionNext(gif, &block) != GIF_OK) return false;
    }
    return false;
}

// The rows of one interlacing pass: the first, and the distance between them.
struct pass {
    size_t y, step;
};

// `row` has room for five bytes per pixel: its color, and behind all colors its index.
static int decode(
    GifFileType *gif, uint8_t *row, struct bored_image_layout layout,
    struct bored_image_output *output, char *reason) {
    int transparent = NO_TRANSPARENT_COLOR;
    if (!read_headers(gif, &transparent)) return failure(gif->Error, reason);
    size_t width = layout.frame_width, height = layout.frame_height;
    if ((size_t)gif->Image.Width != width || (size_t)gif->Image.Height != height)
        return bored_image_reject(reason, OTHER_DIMENSIONS);
    const ColorMapObject *map = gif->Image.ColorMap ? gif->Image.ColorMap : gif->SColorMap;
    if (!map) return bored_image_reject(reason, "it has no palette");
    uint8_t palette[256][4] = {0};
    for (int i = 0; i < 256; i++) {
        if (i < map->ColorCount) memcpy(palette[i], &map->Colors[i], 3);
        palette[i][3] = i == transparent ? 0 : 255;
    }
    static const struct pass passes[] = {{0, 1}, {0, 8}, {4, 8}, {2, 4}, {1, 2}};
    struct canvas canvas = bored_canvas(layout, output);
    uint8_t *indices = row + 4 * width;
    bool is_interlaced = gif->Image.Interlace;
    for (int pass = is_interlaced; pass < (is_interlaced ? 5 : 1); pass++) {
        for (size_t y = passes[pass].y; y < height; y += passes[pass].step) {
            if (DGifGetLine(gif, indices, (int)width) != GIF_OK) return failure(gif->Error, reason);
            for (size_t x = 0; x < width; x++) memcpy(row + 4 * x, palette[indices[x]], 4);
            bored_canvas_put(canvas, layout.left, layout.top + y, 1, row, width, channels_rgba);
        }
    }
    return bored_image_decoded;
}

int bored_decode_gif(
    const uint8_t *bytes, size_t count, struct bored_image_layout layout,
    struct bored_image_output *output, char *reason) {
    struct source source = {bytes, count};
    int error = 0;
    GifFileType *gif = DGifOpen(&source, read_bytes, &error);
    if (!gif) return failure(error, reason);
    // Zeroed, because the library leaves some indices unwritten in a damaged file.
    uint8_t *row = calloc(5, layout.frame_width);
    int status = row ? decode(gif, row, layout, output, reason) : bored_image_out_of_memory;
    free(row);
    DGifCloseFile(gif, &error);
    return status;
}
