// Resizes 8-bit RGB images along one axis, in integer arithmetic that gives the same pixels on
// every CPU. model-format.md specifies the result, which is also that of Pillow's `Image.resize`.
#ifndef BORED_CRESAMPLE_H
#define BORED_CRESAMPLE_H

#include <stddef.h>
#include <stdint.h>

enum { bored_filter_bilinear, bored_filter_bicubic, bored_filter_lanczos };

// The number of elements of scratch memory that resizing from `from` to `to` pixels needs.
size_t bored_resample_scratch_count(int filter, size_t from, size_t to);

// Changes the width of an image of `height` rows from `from` to `to` pixels.
void bored_resample_width(
    int filter, const uint8_t *input, size_t height, size_t from, size_t to, int32_t *scratch,
    uint8_t *output);

// Changes the height of an image of `width` columns from `from` to `to` pixels.
void bored_resample_height(
    int filter, const uint8_t *input, size_t width, size_t from, size_t to, int32_t *scratch,
    uint8_t *output);

#endif
