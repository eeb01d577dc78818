// Adds latency to tensor-parallel exchanges on kernels without netem, for measure-groups.py. When
// it is preloaded, the threads that compute get each datagram DELAY_MICROSECONDS after it arrived.
#define _GNU_SOURCE
#include <errno.h>
#include <linux/sockios.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

// The kernel stamps datagrams only once some socket has asked for a stamp.
__attribute__((constructor)) static void enable_stamps(void) {
    struct timespec unused;
    ioctl(socket(AF_INET, SOCK_DGRAM, 0), SIOCGSTAMPNS, &unused);
}

static long thread_delay(void) {
    char name[16] = "";
    prctl(PR_GET_NAME, name);
    const char *delay = getenv("DELAY_MICROSECONDS");
    int computes = !strcmp(name, "bored-compute") || !strcmp(name, "bored-helper");
    return computes && delay ? atol(delay) : 0;
}

// The microseconds since the next datagram arrived, or -1 if there is none.
static long age(int socket) {
    char byte;
    struct timespec arrival, now;
    if (recv(socket, &byte, 1, MSG_PEEK | MSG_DONTWAIT) < 0) return -1;
    if (ioctl(socket, SIOCGSTAMPNS, &arrival) < 0) return -1;
    clock_gettime(CLOCK_REALTIME, &now);
    return (now.tv_sec - arrival.tv_sec) * 1000000 + (now.tv_nsec - arrival.tv_nsec) / 1000;
}

int recvmmsg(int socket, struct mmsghdr *messages, unsigned count, int flags, struct timespec *t) {
    static _Thread_local long delay = -1;
    if (delay < 0) delay = thread_delay();
    if (delay > 0 && age(socket) < delay) {
        errno = EAGAIN;
        return -1;
    }
    return (int)syscall(SYS_recvmmsg, socket, messages, delay > 0 ? 1 : count, flags, t);
}
