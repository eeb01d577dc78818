#pragma once

/// Returns the built-in model, a complete GGUF file that is valid for the life of the process.
extern const unsigned char *bored_model_bytes(void);

/// Returns the size of the built-in model in bytes.
extern unsigned long bored_model_byte_count(void);
