// Decompression of whole buffers with zlib and libzstd, for HTTP request bodies.
//
// Each library is loaded on first use (libraries.h). The functions may be called from any thread.
#ifndef BORED_CDECOMPRESS_H
#define BORED_CDECOMPRESS_H

#include <stdbool.h>
#include <stdint.h>

// The negative results of the decompression functions, which otherwise return the output's size.
enum {
    // The compressed data is invalid, is cut short, or is followed by other bytes.
    bored_decompress_invalid = -1,
    // The decompressed data does not fit in the output buffer.
    bored_decompress_too_large = -2,
    // The compression library is not installed, or could not allocate its state.
    bored_decompress_unavailable = -3,
};

// Whether zlib is installed, which `bored_gunzip` and `bored_inflate` need.
bool bored_has_zlib(void);
// Whether libzstd is installed, which `bored_unzstd` needs.
bool bored_has_zstd(void);

// Decompresses one or more gzip members (RFC 1952).
int64_t bored_gunzip(const uint8_t *input, uint32_t count, uint8_t *output, uint32_t capacity);
// Decompresses a zlib stream (RFC 1950), or bare DEFLATE data (RFC 1951) without its wrapper.
int64_t bored_inflate(const uint8_t *input, uint32_t count, uint8_t *output, uint32_t capacity);
// Decompresses one or more Zstandard frames (RFC 8878).
int64_t bored_unzstd(const uint8_t *input, uint32_t count, uint8_t *output, uint32_t capacity);

#endif
