#include "CCurl.h"

#include "../libraries.h"

#include <pthread.h>
#include <stddef.h>
#include <string.h>

// OpenSSL's digest functions (EVP_DigestInit(3)), which use the CPU's SHA extensions.
void *EVP_MD_CTX_new(void);
void EVP_MD_CTX_free(void *);
const void *EVP_sha256(void);
const void *EVP_sha1(void);
int EVP_DigestInit_ex(void *, const void *, void *);
int EVP_DigestUpdate(void *, const void *, size_t);
int EVP_DigestFinal_ex(void *, unsigned char *, unsigned *);

static struct {
    __typeof__(EVP_MD_CTX_new) *context_new;
    __typeof__(EVP_MD_CTX_free) *context_free;
    __typeof__(EVP_sha256) *sha256;
    __typeof__(EVP_sha1) *sha1;
    __typeof__(EVP_DigestInit_ex) *begin;
    __typeof__(EVP_DigestUpdate) *update;
    __typeof__(EVP_DigestFinal_ex) *final;
    int is_loaded;
} crypto;

static void *open_library(void) {
    void *library = OPEN_LIBRARY("libcrypto.so.3");
    return library ? library : OPEN_LIBRARY("libcrypto.so.1.1");
}

static void load(void) {
    void *library = open_library();
    crypto.is_loaded = library
        && FIND(crypto.context_new, library, EVP_MD_CTX_new)
        && FIND(crypto.context_free, library, EVP_MD_CTX_free)
        && FIND(crypto.sha256, library, EVP_sha256)
        && FIND(crypto.sha1, library, EVP_sha1)
        && FIND(crypto.begin, library, EVP_DigestInit_ex)
        && FIND(crypto.update, library, EVP_DigestUpdate)
        && FIND(crypto.final, library, EVP_DigestFinal_ex);
}

bored_hash *bored_hash_open(int is_short) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, load);
    if (!crypto.is_loaded) return NULL;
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

int SHA256_Init(sha256_context *);
int SHA256_Update(sha256_context *, const void *, size_t);
int SHA256_Final(unsigned char *, sha256_context *);

static struct {
    __typeof__(SHA256_Init) *begin;
    __typeof__(SHA256_Update) *update;
    __typeof__(SHA256_Final) *final;
} sha256;

static void load_sha256(void) {
    void *library = open_library();
    if (!library) return;
    sha256.begin = FUNCTION(library, SHA256_Init);
    sha256.update = FUNCTION(library, SHA256_Update);
    sha256.final = FUNCTION(library, SHA256_Final);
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
