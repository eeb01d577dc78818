// QR code generation with libqrencode.
//
// The library is loaded on first use (libraries.h).
#ifndef BORED_CQRCODE_H
#define BORED_CQRCODE_H

#include <stdint.h>

enum { bored_qr_code_width_limit = 177 };

// Encodes `text` as a QR code, with one byte per module in row-major order (1 is dark). Returns the
// width, or 0 if the text is too long or libqrencode is not installed. `modules` must have room
// for the largest QR code.
int bored_qr_code(const char *text, uint8_t *modules);

#endif
