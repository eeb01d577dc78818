// Port mapping on the local router: NAT-PMP with libnatpmp, PCP, and UPnP IGD with libminiupnpc.
//
// IPv4 only. Addresses are in host byte order: 192.0.2.1 is 0xC0000201. Any call may block for
// several seconds.
#ifndef BORED_CROUTER_H
#define BORED_CROUTER_H

#include <stdint.h>

typedef struct {
    uint32_t router;
    // This machine's address on the router's network.
    uint32_t own;
} bored_route;

// A port mapping: the external address and port that forward to a local UDP port.
typedef struct {
    uint32_t address;
    uint16_t port;
    // Lifetime unless renewed. 0 means permanent.
    uint32_t seconds;
} bored_opening;

enum {
    bored_router_agreed = 0,
    // The router does not support this protocol, or its response is invalid.
    bored_router_silent = 1,
    bored_router_refused = 2,
    // The external port is mapped to another machine.
    bored_router_port_taken = 3,
};

// The cached URL of the router's UPnP device description. Initially empty.
typedef struct {
    char url[256];
} bored_upnp_place;

// Finds the default gateway. Returns 0, or -1 if there is none.
int bored_route_find(bored_route *route);

// Requests the external port `outer` with NAT-PMP. The router may assign a different port.
int bored_natpmp_open(
    bored_route route, uint16_t inner, uint16_t outer, uint32_t seconds, bored_opening *opening);
// Requests a mapping with PCP; a lifetime of 0 deletes it. Renewal and deletion need the same
// nonce.
enum { bored_pcp_nonce_size = 12 };
int bored_pcp_map(
    const uint8_t *nonce, bored_route route, uint16_t inner, uint16_t outer, uint32_t seconds,
    bored_opening *opening);
// Requests exactly the external port `outer` with UPnP.
int bored_upnp_open(
    bored_upnp_place *place, bored_route route, uint16_t inner, uint16_t outer, uint32_t seconds,
    bored_opening *opening);

int bored_natpmp_close(bored_route route, uint16_t inner);
int bored_upnp_close(bored_upnp_place *place, bored_route route, uint16_t outer);

// Opens a non-blocking socket for routers' restart announcements, or returns a negated errno.
int bored_announcements_open(void);
// Reads pending datagrams. Returns 1 if any was an announcement from the route's router.
int bored_announcements_read(int descriptor, bored_route route);

#endif
