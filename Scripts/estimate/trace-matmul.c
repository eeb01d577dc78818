// Runs one quantized matmul of a single panel, for estimate-arm-cycles.py to trace.
// Usage: trace-matmul LEVEL FORMAT ROWS INPUTS, with the level as a number and the format by name.
#include "CKernels.h"

#include <stdlib.h>
#include <string.h>

int main(int count, char **arguments) {
    if (count != 5) return 2;
    int format = BORED_Q8_0;
    while (strcmp(bored_format_name(format), arguments[2]))
        if (++format == BORED_FORMAT_COUNT) return 2;
    size_t rows = (size_t)atoi(arguments[3]), inputs = (size_t)atoi(arguments[4]);
    size_t bytes = bored_panel_bytes(format, inputs), stride = bored_group_stride(inputs);
    // No branch in a matmul depends on the numbers, so zeros will do.
    struct bored_product product = {
        .format = format, .panels = calloc(bytes, 1), .panel_stride = bytes, .panel_end = 1,
        .output_count = BORED_PANEL_WIDTH, .input_count = inputs,
        .groups = calloc(rows * stride, sizeof(struct bored_input_group)), .group_stride = stride,
        .row_count = rows, .y = calloc(rows * BORED_PANEL_WIDTH, sizeof(float)),
        .y_stride = BORED_PANEL_WIDTH, .stream_count = 1,
    };
    bored_multiply(atoi(arguments[1]), &product);
    return 0;
}
