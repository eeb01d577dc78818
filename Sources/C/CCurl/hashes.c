#include "CCurl.h"

#include <dlfcn.h>
#include <pthread.h>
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

static void *open_library(void) {
    void *library = dlopen("libcrypto.so.3", RTLD_NOW | RTLD_LOCAL);
    return library ? library : dlopen("libcrypto.so.1.1", RTLD_NOW | RTLD_LOCAL);
}

static int load(void) {
    static int is_loaded = -1;
    if (is_loaded >= 0) return is_loaded;
    is_loaded = 0;
    void *library = open_library();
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

// MARK: resumable SHA-256

// OpenSSL's SHA256_CTX, whose layout is public. The EVP functions hide the intermediate value.
typedef struct {
    uint32_t words[8];
    uint32_t low_bit_count, high_bit_count;
    uint32_t pending[16];
    uint32_t pending_count, digest_count;
} sha256_context;

static struct {
    int (*begin)(sha256_context *);
    int (*update)(sha256_context *, const void *, size_t);
    int (*final)(unsigned char *, sha256_context *);
} sha256;

static void load_sha256(void) {
    void *library = open_library();
    if (!library) return;
    const char *names[] = {"SHA256_Init", "SHA256_Update", "SHA256_Final"};
    void *places[] = {&sha256.begin, &sha256.update, &sha256.final};
    for (int i = 0; i < 3; i++) {
        void *symbol = dlsym(library, names[i]);
        memcpy(places[i], &symbol, sizeof symbol);
    }
}

int bored_sha256_continue(
    uint32_t *words, int64_t done, const uint8_t *bytes, int64_t count, int is_last) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, load_sha256);
    sha256_context context;
    if (!sha256.begin || !sha256.update || !sha256.final || sha256.begin(&context) != 1) return -1;
    if (done > 0) memcpy(context.words, words, sizeof context.words);
    context.low_bit_count = (uint32_t)((uint64_t)done << 3);
    context.high_bit_count = (uint32_t)((uint64_t)done >> 29);
    sha256.update(&context, bytes, (size_t)count);
    if (!is_last) {
        memcpy(words, context.words, sizeof context.words);
        return 0;
    }
    unsigned char digest[32];
    sha256.final(digest, &context);
    for (int i = 0; i < 32; i++) words[i / 4] = words[i / 4] << 8 | digest[i];
    return 0;
}
