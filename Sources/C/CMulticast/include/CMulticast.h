// Enumerates this machine's local networks, and opens an mDNS (RFC 6762) socket on each. Every
// function returns a count or a file descriptor on success, and a negated errno on failure.
#ifndef BORED_CMULTICAST_H
#define BORED_CMULTICAST_H

#include <CLinux.h>
#include <stdint.h>

enum { bored_link_address_count = 4 };

// A multicast-capable interface and its addresses, excluding IPv6 link-local addresses.
typedef struct {
    int32_t index;
    int32_t count;
    bored_address addresses[bored_link_address_count];
} bored_link;

// Lists the interfaces that are up and support multicast, except loopback and tunnels.
int bored_links(bored_link *links, int capacity);

// Opens a non-blocking IPv4 or IPv6 socket for one interface. If `is_member` is set, it joins the
// mDNS group and shares the port with other programs. Otherwise it binds an ephemeral port, for
// unicast responses.
int bored_link_open(int index, int is_ipv4, int is_member);

#endif
