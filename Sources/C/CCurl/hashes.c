#include "CCurl.h"

#include <dlfcn.h>
#include <stddef.h>
#include <string.h>

// OpenSSL's digest functions (EVP_DigestInit(3)), which use the CPU's SHA extensions.
static struct {
    void *(*context_new)(void);
    void (*context_free)(void *);
    const void *(*sha256)(void);
    const void *(*sha1)(void);
    int (*begin)(void *, const void *, void *);
    int (*update)(void *, const void *, size_t);
    int (*final)(void *, unsigned char *, unsigned *);
} crypto;

static int load(void) {
    static int is_loaded = -1;
    if (is_loaded >= 0) return is_loaded;
    is_loaded = 0;
    void *library = dlopen("libcrypto.so.3", RTLD_NOW | RTLD_LOCAL);
    if (!library) library = dlopen("libcrypto.so.1.1", RTLD_NOW | RTLD_LOCAL);
    if (!library) return 0;
    const struct {
        const char *name;
        void *place;
    } symbols[] = {
        {"EVP_MD_CTX_new", &crypto.context_new},
        {"EVP_MD_CTX_free", &crypto.context_free},
        {"EVP_sha256", &crypto.sha256},
        {"EVP_sha1", &crypto.sha1},
        {"EVP_DigestInit_ex", &crypto.begin},
        {"EVP_DigestUpdate", &crypto.update},
        {"EVP_DigestFinal_ex", &crypto.final},
    };
    for (size_t i = 0; i < sizeof symbols / sizeof *symbols; i++) {
        void *symbol = dlsym(library, symbols[i].name);
        if (!symbol) return 0;
        memcpy(symbols[i].place, &symbol, sizeof symbol);
    }
    is_loaded = 1;
    return 1;
}

bored_hash *bored_hash_open(int is_short) {
    if (!load()) return NULL;
    void *context = crypto.context_new();
    if (!context) return NULL;
    if (crypto.begin(context, is_short ? crypto.sha1() : crypto.sha256(), NULL) == 1) {
        return context;
    }
    crypto.context_free(context);
    return NULL;
}

void bored_hash_add(bored_hash *hash, const uint8_t *bytes, int64_t count) {
    crypto.update(hash, bytes, (size_t)count);
}

void bored_hash_close(bored_hash *hash, uint8_t *digest) {
    if (digest) crypto.final(hash, digest, NULL);
    crypto.context_free(hash);
}
