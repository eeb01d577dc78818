// A page of a mapped file that can't be read comes as SIGBUS, in whichever thread wants it.
#include "CLinux.h"

#include <signal.h>
#include <stdatomic.h>
#include <sys/mman.h>
#include <unistd.h>

// A signal's handler may take no lock. A place is free while its size is 0.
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
        // Before the zeros: whoever reads one has to find the mark.
        guarded[place].is_lost = 1;
        int flags = MAP_PRIVATE | MAP_ANONYMOUS | MAP_FIXED;
        if (mmap((void *)start, size, PROT_READ, flags, -1, 0) != MAP_FAILED) return;
    }
    static const char sentence[] =
        "bored: A model's file can't be read any more: its disk has failed or is gone, or the file "
        "was cut short. Check the disk, then start again.\n";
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
