#include "CQRCode.h"

#include "../libraries.h"

#include <qrencode.h>
#include <stddef.h>

int bored_qr_code(const char *text, uint8_t *modules) {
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
