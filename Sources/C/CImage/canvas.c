#include "canvas.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct canvas bored_canvas(struct bored_image_layout layout, struct bored_image_output *output) {
    uint8_t *pixels = output->pixels;
    if (layout.frame_width < layout.width || layout.frame_height < layout.height) {
        memset(pixels, output->background, 3 * layout.width * layout.height);
        output->has_transparent = true;
    }
    ptrdiff_t width = (ptrdiff_t)layout.width, height = (ptrdiff_t)layout.height;
    int orientation = layout.orientation;
    struct canvas canvas = orientation < 5 ? (struct canvas){pixels, 3, 3 * width, output}
                                           : (struct canvas){pixels, 3 * height, 3, output};
    if (orientation == 2 || orientation == 3 || orientation == 7 || orientation == 8) {
        canvas.origin += (width - 1) * canvas.right;
        canvas.right = -canvas.right;
    }
    if (orientation == 3 || orientation == 4 || orientation == 6 || orientation == 7) {
        canvas.origin += (height - 1) * canvas.down;
        canvas.down = -canvas.down;
    }
    return canvas;
}

// The product of two fractions of 255, rounded to the nearest.
static inline uint8_t product(unsigned a, unsigned b) { return (uint8_t)((a * b + 127) / 255); }

// Whether a color would be hard to see on white, going by its luma (ITU-R BT.601).
static inline bool is_light(const uint8_t *color) {
    return 299 * color[0] + 587 * color[1] + 114 * color[2] >= 224000;
}

static inline void composite(uint8_t *pixel, const uint8_t *source, unsigned background) {
    unsigned alpha = source[3];
    for (int c = 0; c < 3; c++)
        pixel[c] = background ? 255 - product(255 - source[c], alpha) : product(source[c], alpha);
}

void bored_canvas_put(
    struct canvas canvas, size_t x, size_t y, size_t step, const uint8_t *row, size_t count,
    enum channels channels) {
    struct bored_image_output seen = *canvas.output;
    ptrdiff_t offset = (ptrdiff_t)x * canvas.right + (ptrdiff_t)y * canvas.down;
    for (size_t i = 0; i < count; i++, offset += (ptrdiff_t)step * canvas.right) {
        uint8_t *pixel = canvas.origin + offset;
        const uint8_t *source = row + (channels == channels_rgb ? 3 : 4) * i;
        switch (channels) {
        case channels_rgb: memcpy(pixel, source, 3); break;
        case channels_adobe_cmyk:
            for (int c = 0; c < 3; c++) pixel[c] = product(source[c], source[3]);
            break;
        case channels_rgba:
            composite(pixel, source, seen.background);
            if (seen.has_dark) break;
            seen.has_transparent |= source[3] < 255;
            seen.has_light |= source[3] > 0 && is_light(source);
            seen.has_dark = !is_light(pixel);
        }
    }
    *canvas.output = seen;
}

int bored_image_reject(char *reason, const char *text) {
    snprintf(reason, bored_image_reason_size, "%s", text);
    return bored_image_corrupt;
}

bool bored_can_allocate(size_t count) {
    // Without `volatile`, the compiler removes the allocation.
    void *volatile memory = malloc(count);
    bool is_allocated = memory != NULL;
    free(memory);
    return is_allocated;
}
