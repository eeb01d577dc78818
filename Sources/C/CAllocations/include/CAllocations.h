#pragma once
/// Counts heap allocations per thread. Linking this module interposes malloc, calloc, realloc and
/// the aligned allocation functions without changing their behavior.
#include <stdint.h>

/// Returns the number of allocations this thread has made, counting each realloc as one. Always 0
/// under another allocator, such as a sanitizer's.
uint64_t bored_allocation_count(void);
