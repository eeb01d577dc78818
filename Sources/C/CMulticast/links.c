#include "CMulticast.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

enum { multicast_dns_port = 5353 };

static int close_with_error(int fd) {
    int code = errno;
    close(fd);
    return -code;
}

static int set(int fd, int level, int option, int value) {
    return setsockopt(fd, level, option, &value, sizeof value);
}

static int open_ipv4(int index, int is_member) {
    int fd = socket(AF_INET, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0) return -errno;
    struct ip_mreqn group = {.imr_ifindex = index};
    if (setsockopt(fd, IPPROTO_IP, IP_MULTICAST_IF, &group, sizeof group) < 0
        || set(fd, IPPROTO_IP, IP_MULTICAST_TTL, 255) < 0)
        return close_with_error(fd);
    struct sockaddr_in name = {.sin_family = AF_INET};
    if (is_member) {
        inet_pton(AF_INET, "224.0.0.251", &group.imr_multiaddr);
        name.sin_addr = group.imr_multiaddr;
        name.sin_port = htons(multicast_dns_port);
        // Turn off IP_MULTICAST_ALL, so that this socket receives only its own interface's traffic.
        if (set(fd, SOL_SOCKET, SO_REUSEADDR, 1) < 0 || set(fd, SOL_SOCKET, SO_REUSEPORT, 1) < 0
            || set(fd, IPPROTO_IP, IP_MULTICAST_ALL, 0) < 0
            || setsockopt(fd, IPPROTO_IP, IP_ADD_MEMBERSHIP, &group, sizeof group) < 0)
            return close_with_error(fd);
    }
    // Binding to the group address avoids taking unicast packets from other programs on this port.
    if (bind(fd, (struct sockaddr *)&name, sizeof name) < 0) return close_with_error(fd);
    return fd;
}

static int open_ipv6(int index, int is_member) {
    int fd = socket(AF_INET6, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0) return -errno;
    if (set(fd, IPPROTO_IPV6, IPV6_V6ONLY, 1) < 0
        || set(fd, IPPROTO_IPV6, IPV6_MULTICAST_IF, index) < 0
        || set(fd, IPPROTO_IPV6, IPV6_MULTICAST_HOPS, 255) < 0)
        return close_with_error(fd);
    struct sockaddr_in6 name = {.sin6_family = AF_INET6};
    if (is_member) {
        struct ipv6_mreq group = {.ipv6mr_interface = (unsigned)index};
        inet_pton(AF_INET6, "ff02::fb", &group.ipv6mr_multiaddr);
        name.sin6_addr = group.ipv6mr_multiaddr;
        name.sin6_port = htons(multicast_dns_port);
        name.sin6_scope_id = (uint32_t)index;
        // Older kernels lack this option, which is harmless because the group is link-scoped.
        set(fd, IPPROTO_IPV6, IPV6_MULTICAST_ALL, 0);
        if (set(fd, SOL_SOCKET, SO_REUSEADDR, 1) < 0 || set(fd, SOL_SOCKET, SO_REUSEPORT, 1) < 0
            || setsockopt(fd, IPPROTO_IPV6, IPV6_ADD_MEMBERSHIP, &group, sizeof group) < 0)
            return close_with_error(fd);
    }
    if (bind(fd, (struct sockaddr *)&name, sizeof name) < 0) return close_with_error(fd);
    return fd;
}

int bored_link_open(int index, int is_ipv4, int is_member) {
    int fd = is_ipv4 ? open_ipv4(index, is_member) : open_ipv6(index, is_member);
    // Send responses only to on-link hosts, even if a query has a forged source address.
    if (fd >= 0 && set(fd, SOL_SOCKET, SO_DONTROUTE, 1) < 0) return close_with_error(fd);
    return fd;
}
