// The functions that a release's libraries call, but glibc 2.TARGET_GLIBC_MINOR lacks.
#include <errno.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/syscall.h>
#include <unistd.h>

#if TARGET_GLIBC_MINOR < 35
int epoll_pwait2(
    int poll, struct epoll_event *events, int capacity, const struct timespec *timeout,
    const sigset_t *mask) {
    enum { kernel_mask_size = 8 };
    return (int)syscall(SYS_epoll_pwait2, poll, events, capacity, timeout, mask, kernel_mask_size);
}
#endif

// With the headers of glibc 2.38, calls go to these variants, which also accept a "0b" prefix.
// Swift's arm64 runtime has no use for that.

long __isoc23_strtol(const char *text, char **end, int base) { return strtol(text, end, base); }

long long __isoc23_strtoll(const char *text, char **end, int base) {
    return strtoll(text, end, base);
}

unsigned long __isoc23_strtoul(const char *text, char **end, int base) {
    return strtoul(text, end, base);
}

int __isoc23_sscanf(const char *text, const char *format, ...) {
    va_list places;
    va_start(places, format);
    int count = vsscanf(text, format, places);
    va_end(places);
    return count;
}
