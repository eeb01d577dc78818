#include "CModel.h"

#pragma clang diagnostic ignored "-Wc23-extensions"

// #embed makes the model a build dependency, so changing the file triggers a rebuild.
_Alignas(64) static const unsigned char model[] = {
#embed "model/boredling.gguf"
};

const unsigned char *bored_model_bytes(void) { return model; }

unsigned long bored_model_byte_count(void) { return sizeof model; }
