#pragma once
// The certificate authorities that downloads trust. Not visible to Swift.
#include <stddef.h>

// A PEM file, a directory of hashed names, and PEM text. Each may be NULL.
struct certificates {
    const char *file, *directory;
    const void *text;
    size_t text_size;
};

// The authorities that the conventional environment variables name, or else the system's. A release
// brings Mozilla's for a system that has none.
struct certificates bored_certificates(void);
