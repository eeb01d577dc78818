// QR code generation with libqrencode.
//
// The library is loaded on first use (libraries.h).
#ifndef BORED_CQRCODE_H
#define BORED_CQRCODE_H

#include "../libraries.h"

#include <qrencode.h>
#include <stddef.h>
#include <stdint.h>

enum { bored_qr_code_width_limit = 177 };

// Encodes `text` as a QR code, with one byte per module in row-major order (1 is dark). Returns the
// width, or 0 if the text is too long or libqrencode is not installed. `modules` must have room
// for the largest QR code.
static inline int bored_qr_code(const char *text, uint8_t *modules) {
    void *library = OPEN_LIBRARY("libqrencode.so.4");
    if (!library) return 0;
    __auto_type encode = FUNCTION(library, QRcode_encodeString);
    __auto_type release = FUNCTION(library, QRcode_free);
    // The last argument keeps the case of letters.
    QRcode *code = encode && release ? encode(text, 0, QR_ECLEVEL_L, QR_MODE_8, 1) : NULL;
    if (!code) return 0;
    int width = code->width <= bored_qr_code_width_limit ? code->width : 0;
    // The lowest bit says whether a module is dark.
    for (int i = 0; i < width * width; i++) modules[i] = code->data[i] & 1;
    release(code);
    return width;
}

#endif
