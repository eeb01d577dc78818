#include "canvas.h"

#include <setjmp.h>
#include <stdio.h>

#include <jpeglib.h>

#include <jerror.h>

#ifndef LIBJPEG_TURBO_VERSION
#error "The original libjpeg decodes to other pixels. Install libjpeg-turbo."
#endif

// The library's callbacks get a pointer to the first member.
struct decoder {
    struct jpeg_decompress_struct info;
    struct jpeg_error_mgr errors;
    jmp_buf on_error;
    const uint8_t *bytes;
    bool is_exhausted;
};

static void fail(j_common_ptr common) { longjmp(((struct decoder *)common)->on_error, 1); }

// After most warnings the library would go on and make up pixels, so they count as errors.
static void warn(j_common_ptr common, int level) {
    if (level >= 0) return;
    switch (common->err->msg_code) {
    // The library supplies an end marker, and warns again if it needed more data.
    case JWRN_JPEG_EOF: ((struct decoder *)common)->is_exhausted = true; return;
    case JWRN_JFIF_MAJOR:
    case JWRN_ADOBE_XFORM:
    case JWRN_NOT_SEQUENTIAL:
    // Webcams write stray bytes after data that has decoded completely.
    case JWRN_EXTRANEOUS_DATA: return;
    }
    fail(common);
}

static int decode(
    j_decompress_ptr info, struct bored_image_layout layout, struct bored_image_output *output,
    char *reason) {
    jpeg_read_header(info, TRUE);
    if (info->image_width != layout.width || info->image_height != layout.height)
        return bored_image_reject(reason, OTHER_DIMENSIONS);
    bool is_cmyk = info->jpeg_color_space == JCS_CMYK || info->jpeg_color_space == JCS_YCCK;
    info->out_color_space = is_cmyk ? JCS_CMYK : JCS_EXT_RGB;
    info->dct_method = JDCT_ISLOW;
    // Smoothing applies to progressive files that omit coefficients, and differs between versions.
    info->do_block_smoothing = FALSE;
    // The library takes a limit from the environment variable JPEGMEM otherwise.
    info->mem->max_memory_to_use = 0;
    // This reads the whole file if it has several scans.
    jpeg_start_decompress(info);
    for (int c = 0; c < info->num_components; c++)
        if (!info->comp_info[c].quant_table)
            return bored_image_reject(reason, "a color channel is missing");
    struct canvas canvas = bored_canvas(layout, output);
    JSAMPARRAY row =
        info->mem->alloc_sarray((j_common_ptr)info, JPOOL_IMAGE, 4 * info->output_width, 1);
    for (size_t y = 0; y < layout.height; y++) {
        // A source in memory never suspends, so each call yields a row.
        jpeg_read_scanlines(info, row, 1);
        bored_canvas_put(
            canvas, 0, y, 1, row[0], layout.width, is_cmyk ? channels_adobe_cmyk : channels_rgb);
    }
    jpeg_finish_decompress(info);
    return bored_image_decoded;
}

// `decoder` belongs to the caller, because `longjmp` may undo changes to local variables here.
static int decode_or_catch(
    struct decoder *decoder, size_t count, struct bored_image_layout layout,
    struct bored_image_output *output, char *reason) {
    if (setjmp(decoder->on_error)) {
        if (decoder->errors.msg_code == JERR_OUT_OF_MEMORY) return bored_image_out_of_memory;
        if (decoder->is_exhausted) return bored_image_truncated;
        char text[JMSG_LENGTH_MAX];
        decoder->errors.format_message((j_common_ptr)&decoder->info, text);
        return bored_image_reject(reason, text);
    }
    jpeg_CreateDecompress(&decoder->info, JPEG_LIB_VERSION, sizeof decoder->info);
    jpeg_mem_src(&decoder->info, decoder->bytes, count);
    return decode(&decoder->info, layout, output, reason);
}

int bored_decode_jpeg(
    const uint8_t *bytes, size_t count, struct bored_image_layout layout,
    struct bored_image_output *output, char *reason) {
    struct decoder decoder = {.bytes = bytes};
    decoder.info.err = jpeg_std_error(&decoder.errors);
    decoder.errors.error_exit = fail;
    decoder.errors.emit_message = warn;
    int status = decode_or_catch(&decoder, count, layout, output, reason);
    jpeg_destroy_decompress(&decoder.info);
    return status;
}
