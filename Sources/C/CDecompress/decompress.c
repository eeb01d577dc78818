#include "CDecompress.h"

#include "../libraries.h"

#include <pthread.h>
#include <stdlib.h>
#define ZLIB_CONST
#include <zlib.h>
#include <zstd.h>
#include <zstd_errors.h>

// MARK: gzip and deflate

static struct {
    __typeof__(inflateInit2_) *inflateInit2_;
    __typeof__(inflate) *inflate;
    __typeof__(inflateReset) *inflateReset;
    __typeof__(inflateEnd) *inflateEnd;
    bool is_loaded;
} zlib;

static void load_zlib(void) {
    void *library = OPEN_LIBRARY("libz.so.1");
    zlib.is_loaded = library
        && FIND(zlib.inflateInit2_, library, inflateInit2_)
        && FIND(zlib.inflate, library, inflate)
        && FIND(zlib.inflateReset, library, inflateReset)
        && FIND(zlib.inflateEnd, library, inflateEnd);
}

bool bored_has_zlib(void) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, load_zlib);
    return zlib.is_loaded;
}

// The wrappers around DEFLATE data, as the values of zlib's `windowBits` that select them.
typedef enum {
    no_wrapper = -MAX_WBITS,
    zlib_wrapper = MAX_WBITS,
    gzip_wrapper = 16 + MAX_WBITS,
} wrapper;

static int64_t inflate_all(
    wrapper kind, const uint8_t *input, uint32_t count, uint8_t *output, uint32_t capacity) {
    z_stream stream = {
        .next_in = input, .avail_in = count, .next_out = output, .avail_out = capacity};
    if (!bored_has_zlib()
        || zlib.inflateInit2_(&stream, kind, ZLIB_VERSION, (int)sizeof stream) != Z_OK) {
        return bored_decompress_unavailable;
    }
    int status = zlib.inflate(&stream, Z_FINISH);
    while (status == Z_STREAM_END && kind == gzip_wrapper && stream.avail_in > 0) {
        zlib.inflateReset(&stream);
        status = zlib.inflate(&stream, Z_FINISH);
    }
    zlib.inflateEnd(&stream);
    if (status == Z_STREAM_END && stream.avail_in == 0) return capacity - stream.avail_out;
    if (status == Z_MEM_ERROR) return bored_decompress_unavailable;
    bool is_full = status == Z_BUF_ERROR && stream.avail_out == 0;
    return is_full ? bored_decompress_too_large : bored_decompress_invalid;
}

int64_t bored_gunzip(const uint8_t *input, uint32_t count, uint8_t *output, uint32_t capacity) {
    return inflate_all(gzip_wrapper, input, count, output, capacity);
}

int64_t bored_inflate(const uint8_t *input, uint32_t count, uint8_t *output, uint32_t capacity) {
    int64_t result = inflate_all(zlib_wrapper, input, count, output, capacity);
    if (result != bored_decompress_invalid) return result;
    return inflate_all(no_wrapper, input, count, output, capacity);
}

// MARK: Zstandard

static struct {
    __typeof__(ZSTD_decompress) *ZSTD_decompress;
    __typeof__(ZSTD_getErrorCode) *ZSTD_getErrorCode;
    __typeof__(ZSTD_createDCtx) *ZSTD_createDCtx;
    __typeof__(ZSTD_DCtx_setParameter) *ZSTD_DCtx_setParameter;
    __typeof__(ZSTD_decompressStream) *ZSTD_decompressStream;
    __typeof__(ZSTD_freeDCtx) *ZSTD_freeDCtx;
    bool is_loaded;
} zstd;

static void load_zstd(void) {
    void *library = OPEN_LIBRARY("libzstd.so.1");
    zstd.is_loaded = library
        && FIND(zstd.ZSTD_decompress, library, ZSTD_decompress)
        && FIND(zstd.ZSTD_getErrorCode, library, ZSTD_getErrorCode)
        && FIND(zstd.ZSTD_createDCtx, library, ZSTD_createDCtx)
        && FIND(zstd.ZSTD_DCtx_setParameter, library, ZSTD_DCtx_setParameter)
        && FIND(zstd.ZSTD_decompressStream, library, ZSTD_decompressStream)
        && FIND(zstd.ZSTD_freeDCtx, library, ZSTD_freeDCtx);
}

bool bored_has_zstd(void) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, load_zstd);
    return zstd.is_loaded;
}

int64_t bored_unzstd(const uint8_t *input, uint32_t count, uint8_t *output, uint32_t capacity) {
    if (!bored_has_zstd()) return bored_decompress_unavailable;
    // The output serves as the window, so a frame can't make the library allocate one.
    size_t result = zstd.ZSTD_decompress(output, capacity, input, count);
    switch (zstd.ZSTD_getErrorCode(result)) {
    case ZSTD_error_no_error: return (int64_t)result;
    case ZSTD_error_dstSize_tooSmall: return bored_decompress_too_large;
    case ZSTD_error_memory_allocation: return bored_decompress_unavailable;
    default: return bored_decompress_invalid;
    }
}

// MARK: files

struct bored_decompressor {
    // NULL for gzip.
    ZSTD_DCtx *frames;
    z_stream members;
    bool is_whole;
};

bored_decompressor *bored_decompressor_open(bool is_zstd) {
    bored_decompressor *stream = calloc(1, sizeof *stream);
    if (stream && is_zstd && bored_has_zstd() && (stream->frames = zstd.ZSTD_createDCtx())) {
        // Large corpora are published with `zstd --long=31`.
        zstd.ZSTD_DCtx_setParameter(stream->frames, ZSTD_d_windowLogMax, 31);
        return stream;
    }
    if (stream && !is_zstd && bored_has_zlib()
        && zlib.inflateInit2_(&stream->members, gzip_wrapper, ZLIB_VERSION, (int)sizeof(z_stream))
            == Z_OK) {
        return stream;
    }
    free(stream);
    return NULL;
}

void bored_decompressor_close(bored_decompressor *stream) {
    if (stream->frames) zstd.ZSTD_freeDCtx(stream->frames);
    else zlib.inflateEnd(&stream->members);
    free(stream);
}

int64_t bored_decompressor_run(bored_decompressor *stream, const uint8_t *input, uint32_t *count,
    uint8_t *output, uint32_t capacity) {
    if (*count == 0 && stream->is_whole) return 0;
    if (stream->frames) {
        ZSTD_inBuffer from = {input, *count, 0};
        ZSTD_outBuffer to = {output, capacity, 0};
        size_t left = zstd.ZSTD_decompressStream(stream->frames, &to, &from);
        if (zstd.ZSTD_getErrorCode(left) != ZSTD_error_no_error) return bored_decompress_invalid;
        stream->is_whole = left == 0;
        *count = (uint32_t)from.pos;
        return (int64_t)to.pos;
    }
    z_stream *members = &stream->members;
    if (stream->is_whole) zlib.inflateReset(members);
    members->next_in = input;
    members->avail_in = *count;
    members->next_out = output;
    members->avail_out = capacity;
    int status = zlib.inflate(members, Z_NO_FLUSH);
    if (status != Z_OK && status != Z_STREAM_END && status != Z_BUF_ERROR) {
        return bored_decompress_invalid;
    }
    stream->is_whole = status == Z_STREAM_END;
    *count -= members->avail_in;
    return capacity - members->avail_out;
}

bool bored_decompressor_is_whole(const bored_decompressor *stream) { return stream->is_whole; }
