#pragma once
#include <stddef.h>

/// Replaces `count` elements, a power of two, by their product with Sylvester's Hadamard matrix
/// (arithmetic.md, "Hadamard transform"). Each element is multiplied by its factor first or, if
/// `is_inverse`, afterward.
void bored_hadamard(float *x, const float *factors, size_t count, int is_inverse);
