// Requests over HTTP by libcurl, several at once, and hashes by libcrypto, which libcurl brings
// along.
//
// Both libraries are loaded when they are first needed: with libcurl linked in, every command of
// the program would take twice as long to start.
#ifndef BORED_CCURL_H
#define BORED_CCURL_H

#include <stdint.h>

// MARK: transfers

typedef struct bored_transfers bored_transfers;

// What is asked for.
typedef struct {
    // The part `first ..< first + count` of a file; the whole of it where `is_part` is 0.
    int64_t first;
    int64_t count;
    int is_part;
    // Where the body is written, each byte at its place; -1 keeps it in memory, `count` bytes at
    // most.
    int file;
    // After so many seconds the request ends, whatever came until then; 0 waits for ever.
    int seconds;
} bored_request;

typedef struct {
    // Bytes of the body that were written or kept.
    int64_t received;
    // The size of the whole file, or -1.
    int64_t total;
    // HTTP's; 0 where there was no answer.
    int32_t status;
    // -1 while it runs, then libcurl's code.
    int32_t result;
    // The errno of a write that failed, or 0.
    int32_t file_error;
    // What a proxy answered instead of making a tunnel; 0 where it made one or there is none.
    int32_t proxy_status;
} bored_transfer_state;

// Loads libcurl; NULL where it isn't installed.
bored_transfers *bored_transfers_open(void);
// Ends all transfers.
void bored_transfers_close(bored_transfers *transfers);
// Starts a request in one of the 16 slots, which is free; 0, or -1 where it can't begin.
//
// The token is sent to the host of the URL, and to no other one that it leads to. A part is sent
// only if the file still has this version (its ETag). Both may be NULL.
int bored_transfer_start(
    bored_transfers *transfers, int slot, const char *url, const char *token, const char *version,
    bored_request request);
// Frees a slot, whether its transfer has ended or not.
void bored_transfer_end(bored_transfers *transfers, int slot);
// Works on all transfers until something happens, so many milliseconds at most.
void bored_transfers_wait(bored_transfers *transfers, int milliseconds);
bored_transfer_state bored_transfer_look(const bored_transfers *transfers, int slot);
// Copies the last value of a header, with a zero at its end; its length, or -1 where there is none.
int bored_transfer_header(
    const bored_transfers *transfers, int slot, const char *name, char *value, int capacity);
// Copies libcurl's own words for what went wrong, with a zero at their end.
void bored_transfer_reason(const bored_transfers *transfers, int slot, char *text, int capacity);
// Copies what was kept in memory; how many bytes.
int64_t bored_transfer_body(
    const bored_transfers *transfers, int slot, uint8_t *bytes, int64_t capacity);

// MARK: hashes

typedef struct bored_hash bored_hash;

// SHA-256, or SHA-1 where `is_short`; NULL where libcrypto isn't installed.
bored_hash *bored_hash_open(int is_short);
void bored_hash_add(bored_hash *hash, const uint8_t *bytes, int64_t count);
// Writes 32 or 20 bytes, and frees the hash; with NULL it only frees it.
void bored_hash_close(bored_hash *hash, uint8_t *digest);

#endif
