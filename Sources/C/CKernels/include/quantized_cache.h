#pragma once
/// The 8-bit KV cache (arithmetic.md, section 7). It is paged like the Float16 one, and offsets
/// still count 16-bit elements. In a run, a head has three parts:
///
///   keys          [run_size / 32] Q8_0 panels, whose outputs are positions
///   value scales  [run_size] Float16
///   values        [value_size / 32][run_size / 4][32][4] bytes: four positions of each dimension
///
/// Keys and values are padded with zeros to multiples of 32.
#include <stddef.h>
#include <stdint.h>

/// The 16-bit elements that one position takes for every 32 dimensions of its key and its value.
enum { BORED_KEY_BLOCK = 17, BORED_VALUE_BLOCK = 16 };

/// One position of one head. `head` points to that head in the position's run.
struct bored_quantized_place {
    uint16_t *head;
    size_t position, run_size, key_size, value_size;
};

/// Rounds a key and a value to 8 bits, and stores them.
void bored_quantized_append(
    int level, const struct bored_quantized_place *place, const float *key, const float *value);

/// Copies a position to or from its serialized form: each block of the key, then the value, each as
/// a Float16 scale followed by its bytes.
void bored_quantized_save(const struct bored_quantized_place *place, uint8_t *bytes);
void bored_quantized_load(const struct bored_quantized_place *place, const uint8_t *bytes);
