#include "CMulticast.h"

#include <arpa/inet.h>
#include <errno.h>
#include <ifaddrs.h>
#include <net/if.h>
#include <netinet/in.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

enum { multicast_dns_port = 5353 };

static uint64_t big_endian(const uint8_t *bytes) {
    uint64_t value = 0;
    for (int i = 0; i < 8; i++) value = value << 8 | bytes[i];
    return value;
}

// Converts a socket address, and returns whether other hosts on the network can use it.
static int read_address(const struct sockaddr *name, bored_address *address) {
    memset(address, 0, sizeof *address);
    if (name->sa_family == AF_INET) {
        const struct sockaddr_in *four = (const struct sockaddr_in *)name;
        address->low = 0xFFFF00000000 | ntohl(four->sin_addr.s_addr);
        return 1;
    }
    if (name->sa_family != AF_INET6) return 0;
    const struct in6_addr *six = &((const struct sockaddr_in6 *)name)->sin6_addr;
    address->high = big_endian(six->s6_addr);
    address->low = big_endian(six->s6_addr + 8);
    return !IN6_IS_ADDR_LINKLOCAL(six);
}

int bored_links(bored_link *links, int capacity) {
    const unsigned wanted = IFF_UP | IFF_RUNNING | IFF_MULTICAST;
    // Tunnels have no on-link neighbors.
    const unsigned others = IFF_LOOPBACK | IFF_POINTOPOINT;
    struct ifaddrs *list;
    if (getifaddrs(&list) < 0) return -errno;
    int count = 0;
    for (struct ifaddrs *entry = list; entry; entry = entry->ifa_next) {
        bored_address address;
        if (!entry->ifa_addr || (entry->ifa_flags & (wanted | others)) != wanted) continue;
        if (!read_address(entry->ifa_addr, &address)) continue;
        int index = (int)if_nametoindex(entry->ifa_name), i = 0;
        while (i < count && links[i].index != index) i++;
        if (index == 0 || i == capacity) continue;
        if (i == count) links[count++] = (bored_link){.index = index};
        if (links[i].count < bored_link_address_count)
            links[i].addresses[links[i].count++] = address;
    }
    freeifaddrs(list);
    return count;
}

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
