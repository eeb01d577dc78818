// QR code generation with libqrencode.
//
// The library is loaded with dlopen on first use, because linking it would slow the startup of
// every command. This module is header-only, so nothing is linked.
#ifndef BORED_CQRCODE_H
#define BORED_CQRCODE_H

#include <dlfcn.h>
#include <qrencode.h>
#include <stddef.h>
#include <stdint.h>

enum { bored_qr_code_width_limit = 177 };

// Encodes `text` as a QR code, with one byte per module in row-major order (1 is dark). Returns the
// width, or 0 if the text is too long or libqrencode is not installed. `modules` must have room
// for the largest QR code.
static inline int bored_qr_code(const char *text, uint8_t *modules) {
    void *library = dlopen("libqrencode.so.4", RTLD_NOW | RTLD_LOCAL);
    if (!library) return 0;
    QRcode *(*encode)(const char *, int, QRecLevel, QRencodeMode, int) =
        (QRcode * (*)(const char *, int, QRecLevel, QRencodeMode, int))
            dlsym(library, "QRcode_encodeString");
    void (*release)(QRcode *) = (void (*)(QRcode *))dlsym(library, "QRcode_free");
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
