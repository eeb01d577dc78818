// Texts as QR codes by libqrencode.
//
// The library is loaded when it is first needed: linked in, it would make every command of the
// program start later. All of this is a header, so that nothing is linked.
#ifndef BORED_CQRCODE_H
#define BORED_CQRCODE_H

#include <dlfcn.h>
#include <qrencode.h>
#include <stddef.h>
#include <stdint.h>

enum { bored_qr_code_width_limit = 177 };

// Writes a byte for each module of a square, line by line: 1 for a dark one. Returns its width, or
// 0 where the text is too long or libqrencode isn't installed. Letters become capital ones, of
// which more have room. `modules` has room for the widest.
static inline int bored_qr_code(const char *text, uint8_t *modules) {
    void *library = dlopen("libqrencode.so.4", RTLD_NOW | RTLD_LOCAL);
    if (!library) return 0;
    QRcode *(*encode)(const char *, int, QRecLevel, QRencodeMode, int) =
        (QRcode * (*)(const char *, int, QRecLevel, QRencodeMode, int))
            dlsym(library, "QRcode_encodeString");
    void (*release)(QRcode *) = (void (*)(QRcode *))dlsym(library, "QRcode_free");
    QRcode *code = encode && release ? encode(text, 0, QR_ECLEVEL_L, QR_MODE_8, 0) : NULL;
    if (!code) return 0;
    int width = code->width <= bored_qr_code_width_limit ? code->width : 0;
    // The lowest bit says whether a module is dark.
    for (int i = 0; i < width * width; i++) modules[i] = code->data[i] & 1;
    release(code);
    return width;
}

#endif
