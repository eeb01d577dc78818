// Decompression with zlib and libzstd: of whole buffers for HTTP request bodies, and of files.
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

// Decompresses gzip members or Zstandard frames part by part. One thread uses it at a time.
typedef struct bored_decompressor bored_decompressor;

// NULL if the library is not installed.
bored_decompressor *bored_decompressor_open(bool is_zstd);
void bored_decompressor_close(bored_decompressor *stream);
// Takes some of the input, sets `count` to how much that was, and returns the size of the output.
int64_t bored_decompressor_run(bored_decompressor *stream, const uint8_t *input, uint32_t *count,
    uint8_t *output, uint32_t capacity);
// Whether the input so far ends with a whole member or frame.
bool bored_decompressor_is_whole(const bored_decompressor *stream);

#endif
