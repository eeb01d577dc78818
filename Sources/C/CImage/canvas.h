#pragma once
// What the decoders of all image formats share. Not visible to Swift.
#include "CImage.h"

// The upright RGB image that a decoder fills, addressed by the coordinates in the file. Rows go
// straight to their final place, so a rotated photo needs no second copy.
struct canvas {
    uint8_t *origin;
    // The distances in bytes to the pixels that the file has to the right and below.
    ptrdiff_t right, down;
    struct bored_image_output *output;
};

// The channels of a decoded row, with 8 bits each. In Adobe's CMYK, 255 is no ink.
enum channels { channels_rgb, channels_rgba, channels_adobe_cmyk };

// Also fills the part of the image that the layout's frame leaves out with the background.
struct canvas bored_canvas(struct bored_image_layout layout, struct bored_image_output *output);

// Converts `count` pixels to RGB, and stores them in row `y` at columns `x`, `x + step` and so on.
void bored_canvas_put(
    struct canvas canvas, size_t x, size_t y, size_t step, const uint8_t *row, size_t count,
    enum channels channels);

// Copies `text` to `reason`, and returns `bored_image_corrupt`.
int bored_image_reject(char *reason, const char *text);

#define OTHER_DIMENSIONS "its headers disagree about its size"
