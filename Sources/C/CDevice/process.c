// The parent's side of the OpenCL worker process.
#include "process.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

static int spawn(const char *program, int number, int socket, int memory, pid_t *process) {
    char text[16];
    snprintf(text, sizeof text, "%d", number);
    char *arguments[] = {"bored", "devices", "--serve", text, NULL};
    // Move the memfd first, because it may occupy the descriptor number meant for the socket.
    int moved = fcntl(memory, F_DUPFD_CLOEXEC, memory_descriptor + 1);
    if (moved < 0) return errno;
    posix_spawn_file_actions_t actions;
    posix_spawn_file_actions_init(&actions);
    posix_spawn_file_actions_adddup2(&actions, socket, socket_descriptor);
    posix_spawn_file_actions_adddup2(&actions, moved, memory_descriptor);
    // Keep anything that a driver prints out of the parent's output.
    for (int descriptor = 0; descriptor < 3; descriptor++)
        posix_spawn_file_actions_addopen(&actions, descriptor, "/dev/null", O_RDWR, 0);
    int status = posix_spawn(process, program, &actions, NULL, arguments, environ);
    posix_spawn_file_actions_destroy(&actions);
    close(moved);
    return status;
}

int bored_device_start(const char *program, int number, bored_device *device) {
    int ends[2];
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) != 0) return -1;
    int file = memfd_create("bored-device", MFD_CLOEXEC);
    void *memory = file >= 0 && ftruncate(file, shared_size) == 0
        ? mmap(NULL, shared_size, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0) : MAP_FAILED;
    pid_t process = 0;
    int status = memory == MAP_FAILED ? errno : spawn(program, number, ends[1], file, &process);
    if (file >= 0) close(file);
    close(ends[1]);
    if (status == 0) {
        *device = (bored_device){process, ends[0], memory, memory + bored_device_area_size};
        return 0;
    }
    if (memory != MAP_FAILED) munmap(memory, shared_size);
    close(ends[0]);
    errno = status;
    return -1;
}

void bored_device_end(bored_device *device) {
    close(device->socket);
    munmap(device->area, shared_size);
    kill(device->process, SIGKILL);
    // Wait only briefly, because a worker stuck in the kernel may never exit.
    for (int turn = 0; turn < 100 && waitpid(device->process, NULL, WNOHANG) == 0; turn++)
        usleep(1000);
}

int bored_device_send(const bored_device *device, bored_device_order order) {
    return send(device->socket, &order, sizeof order, MSG_NOSIGNAL) == sizeof order ? 0 : -1;
}

int bored_device_wait(const bored_device *device, int milliseconds, bored_device_reply *reply) {
    struct pollfd wanted = {device->socket, POLLIN, 0};
    if (poll(&wanted, 1, milliseconds) <= 0) return 0;
    return recv(device->socket, reply, sizeof *reply, MSG_DONTWAIT) == sizeof *reply ? 1 : -1;
}
