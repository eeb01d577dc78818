// Handles SIGBUS, which a thread receives when it touches an unreadable page of a mapped file.
#include "CLinux.h"

#include <signal.h>
#include <stdatomic.h>
#include <sys/mman.h>
#include <unistd.h>

// The table of guarded mappings is lock-free, because a signal handler reads it. An entry is free
// while its size is 0.
enum { guarded_count = 4096 };
static struct {
    _Atomic uintptr_t start;
    _Atomic size_t size;
    atomic_int is_lost;
} guarded[guarded_count];

static void handle(int number, siginfo_t *fault, void *context) {
    (void)number, (void)context;
    for (int place = 0; place < guarded_count; place++) {
        uintptr_t start = guarded[place].start;
        size_t size = guarded[place].size;
        if (!start || (uintptr_t)fault->si_addr - start >= size) continue;
        // Set the flag before mapping zero pages, so that any thread that reads zeros also sees it.
        guarded[place].is_lost = 1;
        int flags = MAP_PRIVATE | MAP_ANONYMOUS | MAP_FIXED;
        if (mmap((void *)start, size, PROT_READ, flags, -1, 0) != MAP_FAILED) return;
    }
    static const char sentence[] =
        "bored: A model file is no longer readable: its disk has failed or was removed, or the "
        "file was truncated. Check the disk, then restart.\n";
    (void)!write(STDERR_FILENO, sentence, sizeof sentence - 1);
    _exit(1);
}

void bored_mapping_explain_faults(void) {
    struct sigaction action = {.sa_sigaction = handle, .sa_flags = SA_SIGINFO};
    sigaction(SIGBUS, &action, NULL);
}

int bored_mapping_guard(uintptr_t start, size_t size) {
    for (int place = 0; place < guarded_count; place++) {
        size_t none = 0;
        if (!atomic_compare_exchange_strong(&guarded[place].size, &none, size)) continue;
        guarded[place].is_lost = 0;
        guarded[place].start = start;
        return place;
    }
    return -1;
}

int bored_mapping_is_lost(int place) { return place >= 0 && guarded[place].is_lost; }

void bored_mapping_release(int place) {
    if (place < 0) return;
    guarded[place].start = 0;
    guarded[place].size = 0;
}
