// The networks that this machine is in, and sockets for multicast DNS (RFC 6762) in each. Every
// function returns a count or a file descriptor, or the negated errno.
#ifndef BORED_CMULTICAST_H
#define BORED_CMULTICAST_H

#include <CLinux.h>
#include <stdint.h>

enum { bored_link_address_count = 4 };

// An interface that reaches several machines, with its addresses; those that mean nothing without
// the interface are left out.
typedef struct {
    int32_t index;
    int32_t count;
    bored_address addresses[bored_link_address_count];
} bored_link;

// Links that are up and carry multicast, without loopback and tunnels.
int bored_links(bored_link *links, int capacity);

// A non-blocking socket that speaks to one link alone, by IPv4 or IPv6. A member hears what is said
// to the group of multicast DNS, beside other programs that do so; else the socket has a port of
// its own, for answers to itself.
int bored_link_open(int index, int is_ipv4, int is_member);

#endif
