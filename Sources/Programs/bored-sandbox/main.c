// The supervisor: reads a request, starts the child that runs it, and sends the reply.
#include "sandbox.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

enum { channel = STDIN_FILENO, watch_milliseconds = 100, idle_milliseconds = 5000 };

// Exits if `bored` closes the socket first.
static void receive(void *bytes, size_t size) {
    for (size_t done = 0; done < size;) {
        ssize_t count = recv(channel, (uint8_t *)bytes + done, size - done, 0);
        if (count > 0) done += (size_t)count;
        else if (count == 0 || errno != EINTR) exit(0);
    }
}

static void transmit(const void *bytes, size_t size) {
    for (size_t done = 0; done < size;) {
        ssize_t count = send(channel, (const uint8_t *)bytes + done, size - done, MSG_NOSIGNAL);
        if (count > 0) done += (size_t)count;
        else if (errno != EINTR) exit(0);
    }
}

static _Noreturn void refuse(const char *reason) {
    reply header = {EXCHANGE_VERSION, ending_gave_up, 0, strlen(reason), 0};
    transmit(&header, sizeof header);
    transmit(reason, header.log_size);
    exit(0);
}

static void close_from(int first) {
    if (syscall(SYS_close_range, first, ~0u, 0) == 0) return;
    // Linux has close_range since 5.9.
    for (long number = first, end = sysconf(_SC_OPEN_MAX); number < end; number++) close(number);
}

// Returns the size of the mapping that holds the request's parts.
static size_t read_request(void) {
    request *header = &task.request;
    receive(&header->version, sizeof header->version);
    if (header->version != EXCHANGE_VERSION)
        refuse("bored and its job sandbox are of different versions");
    receive((uint8_t *)header + sizeof header->version, sizeof *header - sizeof header->version);
    size_t size = 0;
    for (int part = 0; part < part_count; part++) {
        if (header->sizes[part] > (part == part_code ? code_size_maximum : blob_size_maximum)
            || header->output_size > blob_size_maximum || header->memory_size > UINT32_MAX)
            refuse("the task is too large for the sandbox");
        size += header->sizes[part];
    }
    task.output_capacity = header->is_compilation ? code_size_maximum : blob_size_maximum;
    // Unlike freed memory, an unmapped page leaves nothing for the next child to read.
    uint8_t *bytes = mmap(NULL, size + 1, PROT_READ | PROT_WRITE,
        MAP_PRIVATE | MAP_ANONYMOUS | MAP_POPULATE, -1, 0);
    task.result = mmap(NULL, sizeof(shared_result) + task.output_capacity, PROT_READ | PROT_WRITE,
        MAP_SHARED | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    if (bytes == MAP_FAILED || task.result == MAP_FAILED) refuse(out_of_memory);
    receive(bytes, size);
    for (int part = 0; part < part_count; bytes += header->sizes[part++])
        task.parts[part] = (span){bytes, header->sizes[part]};
    return size + 1;
}

// Whether another request begins soon. Orders that came too late for the last task are skipped.
static bool awaits_request(void) {
    for (char next;; receive(&next, 1)) {
        if (poll(&(struct pollfd){channel, POLLIN, 0}, 1, idle_milliseconds) != 1
            || recv(channel, &next, 1, MSG_PEEK) != 1)
            return false;
        if (next != 'p' && next != 'r') return true;
    }
}

static _Noreturn void become_child(pid_t supervisor) {
    if (prctl(PR_SET_PDEATHSIG, SIGKILL) != 0 || getppid() != supervisor) _exit(1);
    // When memory runs out, the kernel should end a task rather than the owner's programs.
    int score = open("/proc/self/oom_score_adj", O_WRONLY);
    if (score >= 0) (void)!write(score, "1000", 4);
    close_from(0);
    serve_request();
}

// Why the child has to be killed for its use of CPU time, or NULL.
static const char *overrun(pid_t child) {
    clockid_t clock;
    struct timespec used;
    if (clock_getcpuclockid(child, &clock) != 0 || clock_gettime(clock, &used) != 0) return NULL;
    uint64_t milliseconds = (uint64_t)used.tv_sec * 1000 + (uint64_t)used.tv_nsec / 1000000;
    if (milliseconds <= task.request.cpu_milliseconds) return NULL;
    return task.request.is_compilation ? "the module took too long to compile"
        : "the program used too much CPU time";
}

static void end_child(pid_t child) {
    kill(child, SIGKILL);
    waitpid(child, NULL, 0);
}

// Passes orders on to the child until it exits, and returns its waitpid(2) status.
static int supervise(pid_t child, int exits) {
    for (bool is_paused = false;;) {
        struct pollfd watched[] = {{channel, POLLIN, 0}, {exits, POLLIN, 0}};
        poll(watched, 2, is_paused ? -1 : watch_milliseconds);
        if (watched[0].revents) {
            char order;
            if (recv(channel, &order, 1, 0) != 1) {
                end_child(child);
                exit(0);
            }
            is_paused = order == 'p';
            kill(child, is_paused ? SIGSTOP : SIGCONT);
        }
        struct signalfd_siginfo information;
        if (watched[1].revents) (void)!read(exits, &information, sizeof information);
        int status;
        if (waitpid(child, &status, WNOHANG) == child) return status;
        const char *reason = overrun(child);
        if (reason) {
            end_child(child);
            refuse(reason);
        }
    }
}

static void send_result(int status) {
    const shared_result *result = task.result;
    if (WIFSIGNALED(status) && WTERMSIG(status) == SIGSYS)
        refuse("the sandbox ended the program for a forbidden system call");
    if (WIFSIGNALED(status) && WTERMSIG(status) == SIGKILL)
        refuse("the program was killed, probably because the computer is out of memory");
    if (status != 0 || !result->is_finished || result->output_size > task.output_capacity
        || result->log_size > log_size)
        refuse(task.request.is_compilation ? "the WebAssembly compiler crashed or ran out of memory"
            : "the WebAssembly runtime crashed");
    reply header = {
        EXCHANGE_VERSION, result->status, result->fuel, result->log_size, result->output_size};
    transmit(&header, sizeof header);
    transmit(result->log, result->log_size);
    transmit(result->output, result->output_size);
}

int main(int count, char **words) {
    if (count == 2 && strcmp(words[1], "check") == 0) return check_confinement();
    if (count != 2 || strcmp(words[1], "serve") != 0) {
        fputs("bored starts this program. `bored-sandbox check` tests its confinement.\n", stderr);
        return 64;
    }
    close_from(3);
    clearenv();
    // A terminal sends these to the whole process group. It is for `bored` to end the task.
    signal(SIGINT, SIG_IGN);
    signal(SIGQUIT, SIG_IGN);
    signal(SIGHUP, SIG_IGN);
    signal(SIGCHLD, SIG_DFL);
    sigset_t blocked;
    sigemptyset(&blocked);
    sigaddset(&blocked, SIGCHLD);
    sigprocmask(SIG_SETMASK, &blocked, NULL);
    int exits = signalfd(-1, &blocked, SFD_NONBLOCK);
    do {
        size_t size = read_request();
        pid_t supervisor = getpid(), child = exits < 0 ? -1 : fork();
        if (child < 0) refuse("the computer cannot start another process");
        if (child == 0) become_child(supervisor);
        send_result(supervise(child, exits));
        munmap((void *)task.parts[0].bytes, size);
        munmap(task.result, sizeof(shared_result) + task.output_capacity);
    } while (awaits_request());
    return 0;
}
