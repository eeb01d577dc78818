// Decodes JPEG, PNG and WebP files to upright, opaque 8-bit RGB with libjpeg-turbo, libpng and
// libwebp. docs/specs/model-format.md specifies the pixels.
//
// The functions print nothing, and may be called from any thread.
#ifndef BORED_CIMAGE_H
#define BORED_CIMAGE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum {
    bored_image_decoded,
    bored_image_corrupt,
    bored_image_out_of_memory,
};

// The size of the buffer that receives the reason why a file is corrupt, as a C string.
enum { bored_image_reason_size = 200 };

// What a file's headers say, after the caller has checked them against its limits. A file in which
// the library finds other dimensions is corrupt.
struct bored_image_layout {
    // The dimensions before the EXIF orientation, 1 to 8, is applied.
    size_t width, height;
    int orientation;
    // The rectangle that the compressed data covers. Only the frame of an animated WebP file can be
    // smaller than the image, whose other pixels are then white.
    size_t left, top, frame_width, frame_height;
};

// Each of these writes `3 * width * height` bytes to `pixels`, and returns `bored_image_decoded` or
// the kind of failure.
int bored_decode_jpeg(
    const uint8_t *bytes, size_t count, struct bored_image_layout layout, uint8_t *pixels,
    char *reason);
int bored_decode_png(
    const uint8_t *bytes, size_t count, struct bored_image_layout layout, uint8_t *pixels,
    char *reason);
int bored_decode_webp(
    const uint8_t *bytes, size_t count, struct bored_image_layout layout, uint8_t *pixels,
    char *reason);

// Whether `malloc` can supply this many bytes at the moment. Swift traps when it can't.
bool bored_can_allocate(size_t count);

#endif
