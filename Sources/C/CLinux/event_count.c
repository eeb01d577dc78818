#include "CLinux.h"

#include <errno.h>
#include <limits.h>
#include <linux/futex.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

void bored_thread_name(const char *name) { pthread_setname_np(pthread_self(), name); }

bored_event_count *bored_event_count_make(void) {
    bored_event_count *count = aligned_alloc(64, sizeof(bored_event_count));
    if (count) memset(count, 0, sizeof *count);
    return count;
}

void bored_event_count_free(bored_event_count *count) { free(count); }

uint32_t bored_event_count_value(const bored_event_count *count) {
    return __atomic_load_n(&count->value, __ATOMIC_ACQUIRE);
}

void bored_event_count_advance(bored_event_count *count) {
    __atomic_add_fetch(&count->value, 1, __ATOMIC_SEQ_CST);
    // Both words use seq_cst, so either this thread sees the waiter or the waiter sees the new
    // value.
    if (__atomic_load_n(&count->waiting, __ATOMIC_SEQ_CST) > 0)
        syscall(SYS_futex, &count->value, FUTEX_WAKE_PRIVATE, INT_MAX, NULL, NULL, 0);
}

static void pause_briefly(void) {
#if defined(__x86_64__)
    __builtin_ia32_pause();
#elif defined(__aarch64__)
    // `yield` is a no-op on most ARM cores. `isb` drains the pipeline, which delays like `pause`.
    __asm__ volatile("isb");
#endif
}

void bored_event_count_wait(
    bored_event_count *count, uint32_t seen, int spins, uint64_t nanoseconds) {
    for (int i = 0; i < spins; i++) {
        if (bored_event_count_value(count) != seen) return;
        pause_briefly();
    }
    struct timespec limit = {
        .tv_sec = nanoseconds / 1000000000, .tv_nsec = nanoseconds % 1000000000};
    long status = 0;
    __atomic_add_fetch(&count->waiting, 1, __ATOMIC_SEQ_CST);
    while (__atomic_load_n(&count->value, __ATOMIC_SEQ_CST) == seen
           && !(status == -1 && errno == ETIMEDOUT))
        status = syscall(SYS_futex, &count->value, FUTEX_WAIT_PRIVATE, seen,
                         nanoseconds ? &limit : NULL, NULL, 0);
    __atomic_sub_fetch(&count->waiting, 1, __ATOMIC_SEQ_CST);
}
