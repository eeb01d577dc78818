// Decodes image files to upright, opaque 8-bit RGB with libjpeg-turbo, libpng, libwebp and
// giflib. docs/specs/model-format.md specifies the pixels. PDF files go to a child process.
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
    bored_image_truncated,
};

// The size of the buffer that receives the reason why a file is corrupt, as a C string.
enum { bored_image_reason_size = 200 };

// What a file's headers say, after the caller has checked them against its limits. A file in which
// the library finds other dimensions is corrupt.
struct bored_image_layout {
    // The dimensions before the EXIF orientation, 1 to 8, is applied.
    size_t width, height;
    int orientation;
    // The rectangle that the compressed data covers. Only the frame of an animation can be smaller
    // than the image, whose other pixels are then transparent.
    size_t left, top, frame_width, frame_height;
};

// The image that a decoder fills.
struct bored_image_output {
    // Room for `3 * width * height` bytes.
    uint8_t *pixels;
    // The level on which transparent pixels are composited: 255 for white, or 0 for black.
    uint8_t background;
    // Set by the decoder if any pixel is less than opaque, if any is light and not fully
    // transparent, and if any is dark once it is composited. The last one ends the search.
    bool has_transparent, has_light, has_dark;
};

// Each of these fills `output`, and returns `bored_image_decoded` or the kind of failure.
typedef int bored_image_decoder(
    const uint8_t *bytes, size_t count, struct bored_image_layout layout,
    struct bored_image_output *output, char *reason);
bored_image_decoder bored_decode_jpeg, bored_decode_png, bored_decode_webp, bored_decode_gif,
    bored_decode_bmp;

// Whether `malloc` can supply this many bytes at the moment. Swift traps when it can't.
bool bored_can_allocate(size_t count);

// Starts Poppler's `pdftotext` with three descriptors as its standard streams, and with limits in
// bytes. Returns its process ID, or -1. It exits with 127 if it can't run, and ends with the
// calling thread. If `bored_can_confine`, it can open no socket, and only installed software.
int bored_start_pdftotext(
    const char *program, const int *streams, size_t memory_size, size_t file_size);
bool bored_can_confine(void);

// Returns the descriptor of a new file in memory, or -1.
int bored_anonymous_file(void);

// Like pipe(2), but other child processes inherit neither end.
bool bored_private_pipe(int *ends);

#endif
