// Listens for the announcements that a router multicasts after a restart or a change of public
// address: RFC 6886 section 3.2.1 for NAT-PMP, RFC 6887 section 14.1.3 for PCP.
#include "CRouter.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

enum {
    client_port = 5350,
    // In both protocols, an announcement starts with the version and the response code for opcode
    // 0.
    natpmp_version = 0,
    pcp_version = 2,
    announcement = 128,
    // Maximum datagrams read per call.
    read_limit = 64,
};

int bored_announcements_open(void) {
    int descriptor = socket(AF_INET, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0), on = 1;
    if (descriptor < 0) return -errno;
    // Every interface is in the all-hosts group already. Other programs may listen as well.
    struct sockaddr_in group = {
        .sin_family = AF_INET, .sin_port = htons(client_port),
        .sin_addr = {htonl(INADDR_ALLHOSTS_GROUP)}};
    if (setsockopt(descriptor, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) == 0
        && setsockopt(descriptor, SOL_SOCKET, SO_REUSEPORT, &on, sizeof on) == 0
        && bind(descriptor, (struct sockaddr *)&group, sizeof group) == 0) {
        return descriptor;
    }
    int error = errno;
    close(descriptor);
    return -error;
}

int bored_announcements_read(int descriptor, bored_route route) {
    int is_announced = 0;
    for (int count = 0; count < read_limit; count++) {
        uint8_t header[2];
        struct sockaddr_in source = {0};
        socklen_t size = sizeof source;
        ssize_t length =
            recvfrom(descriptor, header, sizeof header, 0, (struct sockaddr *)&source, &size);
        if (length < 0) break;
        is_announced |= length == sizeof header && ntohl(source.sin_addr.s_addr) == route.router
            && (header[0] == natpmp_version || header[0] == pcp_version)
            && header[1] == announcement;
    }
    return is_announced;
}
