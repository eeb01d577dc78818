// The second line of defense, for code that escapes from Wasmtime: resource limits, Landlock and a
// seccomp allow-list.
#include "sandbox.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/capability.h>
#include <seccomp.h>
#include <signal.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

static bool lower_limit(int resource, rlim_t value) {
    struct rlimit limit;
    if (getrlimit(resource, &limit) != 0) return false;
    if (value < limit.rlim_max) limit.rlim_max = value;
    limit.rlim_cur = limit.rlim_max;
    return setrlimit(resource, &limit) == 0;
}

// Forbids all file access, TCP and signals to other processes, as far as this kernel's Landlock
// can. The constants are those of landlock(7), which older headers lack.
static bool apply_landlock(void) {
    long version = syscall(SYS_landlock_create_ruleset, NULL, 0, 1);
    if (version < 1) return false;
    int file_right_count = version >= 5 ? 16 : version >= 3 ? 15 : version == 2 ? 14 : 13;
    struct {
        uint64_t files, network, scopes;
    } handled = {(1u << file_right_count) - 1, version >= 4 ? 3 : 0, version >= 6 ? 3 : 0};
    int rules = (int)syscall(SYS_landlock_create_ruleset, &handled, sizeof handled, 0);
    if (rules < 0) return false;
    bool is_applied = syscall(SYS_landlock_restrict_self, rules, 0) == 0;
    close(rules);
    return is_applied;
}

static bool apply_seccomp(void) {
    static const int allowed[] = {
        SCMP_SYS(brk), SCMP_SYS(munmap), SCMP_SYS(mremap), SCMP_SYS(mprotect),
        SCMP_SYS(rt_sigaction), SCMP_SYS(rt_sigprocmask), SCMP_SYS(rt_sigreturn),
        SCMP_SYS(sigaltstack), SCMP_SYS(restart_syscall), SCMP_SYS(getrandom),
        SCMP_SYS(clock_gettime), SCMP_SYS(getpid), SCMP_SYS(gettid), SCMP_SYS(exit_group),
        // Wasmtime flushes the instruction pipeline with this on arm64.
        SCMP_SYS(membarrier),
    };
    // The C library and Rust's runtime make these calls, and cope if they fail.
    static const int failing[] = {SCMP_SYS(write), SCMP_SYS(writev), SCMP_SYS(futex),
        SCMP_SYS(madvise)};
    scmp_filter_ctx filter = seccomp_init(SCMP_ACT_KILL_PROCESS);
    if (!filter) return false;
    int failures = seccomp_attr_set(filter, SCMP_FLTATR_ACT_BADARCH, SCMP_ACT_KILL_PROCESS);
    for (size_t index = 0; index < sizeof allowed / sizeof *allowed; index++)
        failures |= seccomp_rule_add(filter, SCMP_ACT_ALLOW, allowed[index], 0);
    for (size_t index = 0; index < sizeof failing / sizeof *failing; index++)
        failures |= seccomp_rule_add(filter, SCMP_ACT_ERRNO(ENOSYS), failing[index], 0);
    // Only private, anonymous memory, which RLIMIT_DATA counts.
    int flags = MAP_SHARED | MAP_ANONYMOUS | MAP_GROWSDOWN | MAP_HUGETLB;
    failures |= seccomp_rule_add(filter, SCMP_ACT_ALLOW, SCMP_SYS(mmap), 1,
        SCMP_A3(SCMP_CMP_MASKED_EQ, flags, MAP_ANONYMOUS));
    // abort(3) signals its own process.
    failures |= seccomp_rule_add(filter, SCMP_ACT_ALLOW, SCMP_SYS(tgkill), 1,
        SCMP_A0(SCMP_CMP_EQ, getpid(), 0));
    if (failures == 0) failures = seccomp_load(filter);
    seccomp_release(filter);
    return failures == 0;
}

bool confine(uint64_t memory_size) {
    struct __user_cap_header_struct header = {_LINUX_CAPABILITY_VERSION_3, 0};
    struct __user_cap_data_struct none[_LINUX_CAPABILITY_U32S_3] = {0};
    // A process that is not dumpable leaves no core file with the task's input.
    if (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) != 0 || prctl(PR_SET_DUMPABLE, 0) != 0
        || syscall(SYS_capset, &header, none) != 0 || !lower_limit(RLIMIT_STACK, 8 << 20)
        || !lower_limit(RLIMIT_DATA, memory_size)
        // Wasmtime reserves a little over 4 GiB of addresses for the guest's memory, and again for
        // its exceptions.
        || !lower_limit(RLIMIT_AS, UINT64_C(12) << 30))
        return false;
    apply_landlock();
    return apply_seccomp();
}

// Makes one harmless system call, and returns whether the process was killed for it.
static bool is_fatal(long number, long first, long second, long third) {
    pid_t child = fork();
    if (child == 0) {
        if (confine(runtime_memory_size)) syscall(number, first, second, third, 0, 0, 0);
        _exit(0);
    }
    int status = 0;
    return child > 0 && waitpid(child, &status, 0) == child && WIFSIGNALED(status)
        && WTERMSIG(status) == SIGSYS;
}

static const char *landlock_verdict(void) {
    pid_t child = fork();
    if (child == 0) {
        if (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) != 0 || !apply_landlock()) _exit(1);
        _exit(open("/proc/self/exe", O_RDONLY) < 0 && errno == EACCES ? 0 : 2);
    }
    int status = -1;
    if (child > 0) waitpid(child, &status, 0);
    return status == 0 ? "in force" : WEXITSTATUS(status) == 1 ? "not available" : "NOT IN FORCE";
}

int check_confinement(void) {
    const struct {
        const char *name;
        long number, first, second, third;
    } attempts[] = {
        {"opening a file", SYS_openat, AT_FDCWD, (long)"/dev/null", O_RDONLY},
        {"creating a socket", SYS_socket, AF_UNIX, SOCK_STREAM, 0},
        {"starting a process", SYS_clone, SIGCHLD, 0, 0},
        {"running a program", SYS_execve, (long)"", 0, 0},
        {"signaling another process", SYS_tgkill, getpid(), getpid(), 0},
        {"changing a limit", SYS_prlimit64, 0, RLIMIT_DATA, 0},
    };
    signal(SIGCHLD, SIG_DFL);
    bool is_sound = !is_fatal(SYS_getpid, 0, 0, 0);
    for (size_t index = 0; index < sizeof attempts / sizeof *attempts; index++) {
        bool is_denied = is_fatal(attempts[index].number, attempts[index].first,
            attempts[index].second, attempts[index].third);
        printf("%s: %s\n", attempts[index].name, is_denied ? "denied" : "NOT DENIED");
        is_sound &= is_denied;
    }
    printf("Landlock: %s\n", landlock_verdict());
    return is_sound ? 0 : 1;
}
