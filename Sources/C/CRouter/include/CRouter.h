// Asks this machine's router for a port: NAT-PMP by libnatpmp, PCP, UPnP IGD by libminiupnpc.
//
// IPv4 alone. Addresses are numbers in the order in which people read them: 192.0.2.1 is
// 0xC0000201. Every call may take some seconds.
#ifndef BORED_CROUTER_H
#define BORED_CROUTER_H

#include <stdint.h>

typedef struct {
    uint32_t router;
    // This machine, as the router sees it.
    uint32_t own;
} bored_route;

// What leads from outside to a UDP port of this machine.
typedef struct {
    uint32_t address;
    uint16_t port;
    // How long, unless it is asked for again; 0 is for good.
    uint32_t seconds;
} bored_opening;

enum {
    bored_router_agreed = 0,
    // Nobody there speaks this protocol, or it answers nonsense.
    bored_router_silent = 1,
    bored_router_refused = 2,
    // Another machine has the outer port.
    bored_router_port_taken = 3,
};

// Where the router describes what it offers by UPnP, as it was found last; empty at first.
typedef struct {
    char url[256];
} bored_upnp_place;

// The router of the default route; 0, or -1 where there is none.
int bored_route_find(bored_route *route);

// Asks for `outer`, and gets that port or another one.
int bored_natpmp_open(
    bored_route route, uint16_t inner, uint16_t outer, uint32_t seconds, bored_opening *opening);
// The same; 0 seconds give the port back. Only who knows the nonce can renew or end an opening.
enum { bored_pcp_nonce_size = 12 };
int bored_pcp_map(
    const uint8_t *nonce, bored_route route, uint16_t inner, uint16_t outer, uint32_t seconds,
    bored_opening *opening);
// Asks for `outer` alone.
int bored_upnp_open(
    bored_upnp_place *place, bored_route route, uint16_t inner, uint16_t outer, uint32_t seconds,
    bored_opening *opening);

int bored_natpmp_close(bored_route route, uint16_t inner);
int bored_upnp_close(bored_upnp_place *place, bored_route route, uint16_t outer);

// A non-blocking socket that receives routers' restart announcements, or a negated errno.
int bored_announcements_open(void);
// Reads what has arrived; 1 if it included an announcement from the route's router.
int bored_announcements_read(int descriptor, bored_route route);

#endif
