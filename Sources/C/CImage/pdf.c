#define _GNU_SOURCE
#include "CImage.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

// Older headers lack these system calls, whose numbers are the same on x86-64 and arm64.
enum { ring_setup = 425, close_files = 436, create_rules = 444, add_rule = 445, obey_rules = 446 };

int bored_anonymous_file(void) { return memfd_create("bored-document", MFD_CLOEXEC); }

bool bored_private_pipe(int *ends) { return pipe2(ends, O_CLOEXEC) == 0; }

static long landlock_version(void) { return syscall(create_rules, NULL, 0, 1); }

bool bored_can_confine(void) { return landlock_version() >= 1; }

// Leaves only the right to read and run installed software. The constants are landlock(7)'s.
static bool restrict_files(const char *program) {
    const char *paths[] = {program, "/usr", "/bin", "/lib", "/lib64", "/nix/store",
        "/etc/ld.so.cache", "/etc/fonts", "/var/cache/fontconfig"};
    enum { run_and_read = 5, list = 8, signals = 2 };
    long version = landlock_version();
    uint64_t handled[] = {version >= 3 ? 0x7FFF : 0x1FFF, 0, version >= 6 ? signals : 0};
    long rules = syscall(create_rules, handled, sizeof handled, 0);
    for (size_t index = 0; index < sizeof paths / sizeof *paths; index++) {
        struct {
            uint64_t rights;
            int32_t file;
        } rule = {run_and_read, open(paths[index], O_PATH | O_CLOEXEC)};
        // Both calls fail for a missing path, and the second for one that is no directory.
        syscall(add_rule, rules, 1, &rule, 0);
        rule.rights = list;
        syscall(add_rule, rules, 1, &rule, 0);
    }
    return syscall(obey_rules, rules, 0) == 0;
}

// Landlock would let the program reach the node's control socket. This is a seccomp(2) filter.
static bool forbid_sockets(void) {
#ifdef __x86_64__
    const uint32_t architecture = 0xC000003E;
#else
    const uint32_t architecture = 0xC00000B7;
#endif
    enum { load = 0x20, if_equal = 0x15, if_at_least = 0x35, verdict = 6, filter_mode = 2 };
    enum { allow = 0x7FFF0000, refuse = 0x50000 | EPERM, x32_calls = 0x40000000 };
    struct {
        uint16_t code;
        uint8_t skip_if_true, skip_if_false;
        uint32_t operand;
    } steps[] = {
        {load, 0, 0, 4}, {if_equal, 0, 6, architecture},
        {load, 0, 0, 0}, {if_at_least, 4, 0, x32_calls}, {if_equal, 3, 0, SYS_socket},
        {if_equal, 2, 0, SYS_socketpair}, {if_equal, 1, 0, ring_setup},
        {verdict, 0, 0, allow}, {verdict, 0, 0, refuse},
    };
    struct {
        unsigned short count;
        void *steps;
    } filter = {sizeof steps / sizeof *steps, steps};
    return prctl(PR_SET_SECCOMP, filter_mode, &filter) == 0;
}

// Fails only if the limit is lower already.
static void limit(int resource, uint64_t value) {
    syscall(SYS_prlimit64, 0, resource, (uint64_t[]){value, value}, NULL);
}

// Runs in the parent's memory, and so makes nothing but system calls.
__attribute__((noinline, noreturn)) static void become(
    const char *program, const int *streams, size_t memory_size, size_t file_size) {
    for (int stream = 0; stream < 3; stream++) dup2(streams[stream], stream);
    syscall(close_files, 3, ~0u, 0);
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
    if (bored_can_confine() && !(restrict_files(program) && forbid_sockets())) _exit(127);
    limit(RLIMIT_CORE, 0);
    limit(RLIMIT_NPROC, 0);
    limit(RLIMIT_FSIZE, file_size);
    limit(RLIMIT_AS, memory_size);
    // Lists the words with their boxes, in the order in which they are drawn. Poppler's own guess
    // at the reading order takes columns and table rows apart.
    char *arguments[] = {"pdftotext", "-raw", "-bbox", "-enc", "UTF-8", "-", "-", NULL};
    execve(program, arguments, (char *[]){NULL});
    _exit(127);
}

int bored_start_pdftotext(
    const char *program, const int *streams, size_t memory_size, size_t file_size) {
    // posix_spawn can't set limits, and fork would copy the page tables of all loaded models.
    pid_t child = vfork();
    if (child == 0) become(program, streams, memory_size, file_size);
    return child;
}
