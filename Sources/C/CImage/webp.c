#include "canvas.h"

#include <stdlib.h>
#include <webp/decode.h>

static int failure(VP8StatusCode status, char *reason) {
    if (status == VP8_STATUS_OUT_OF_MEMORY) return bored_image_out_of_memory;
    bool is_short = status == VP8_STATUS_NOT_ENOUGH_DATA;
    return bored_image_reject(reason, is_short ? "its data ends early" : "its data is invalid");
}

int bored_decode_webp(
    const uint8_t *bytes, size_t count, struct bored_image_layout layout,
    struct bored_image_output *output, char *reason) {
    WebPDecoderConfig config;
    // This fails only with a library of another ABI, which the loader would have refused.
    if (!WebPInitDecoderConfig(&config)) abort();
    VP8StatusCode status = WebPGetFeatures(bytes, count, &config.input);
    if (status != VP8_STATUS_OK) return failure(status, reason);
    size_t width = layout.frame_width, height = layout.frame_height;
    if ((size_t)config.input.width != width || (size_t)config.input.height != height)
        return bored_image_reject(reason, OTHER_DIMENSIONS);
    config.output.colorspace = MODE_RGBA;
    // The library frees its output when it fails.
    status = WebPDecode(bytes, count, &config);
    if (status != VP8_STATUS_OK) return failure(status, reason);
    struct canvas canvas = bored_canvas(layout, output);
    const WebPRGBABuffer *frame = &config.output.u.RGBA;
    for (size_t y = 0; y < height; y++) {
        const uint8_t *row = frame->rgba + y * (size_t)frame->stride;
        bored_canvas_put(canvas, layout.left, layout.top + y, 1, row, width, channels_rgba);
    }
    WebPFreeDecBuffer(&config.output);
    return bored_image_decoded;
}
