#include "CRouter.h"

#include <arpa/inet.h>
#include <natpmp.h>
#include <netinet/in.h>
#include <poll.h>
#include <stdio.h>
#include <sys/socket.h>

enum {
    // The router is about a millisecond away, but libnatpmp would keep retrying for two minutes.
    patience_milliseconds = 1800,
};

// Returns the gateway of the first default route, which the kernel prefers (proc_net(5)), or 0 if
// there is none. libnatpmp would use the main thread's network namespace instead of this thread's.
static in_addr_t gateway(void) {
    char line[256];
    unsigned target, hop, mask;
    in_addr_t found = 0;
    FILE *table = fopen("/proc/thread-self/net/route", "re");
    while (table && !found && fgets(line, sizeof line, table)) {
        if (sscanf(line, "%*s %x %x %*s %*s %*s %*s %x", &target, &hop, &mask) != 3) continue;
        if (target == 0 && mask == 0) found = hop;
    }
    if (table) fclose(table);
    return found;
}

int bored_route_find(bored_route *route) {
    *route = (bored_route){ntohl(gateway()), 0};
    if (route->router == 0) return -1;
    natpmp_t session;
    int status = initnatpmp(&session, 1, htonl(route->router));
    struct sockaddr_in own = {0};
    socklen_t size = sizeof own;
    // The socket is connected to the router, so the kernel has already chosen the source address.
    if (status == 0) status = getsockname(session.s, (struct sockaddr *)&own, &size);
    if (session.s >= 0) closenatpmp(&session);
    route->own = ntohl(own.sin_addr.s_addr);
    return status == 0 ? 0 : -1;
}

// Waits for the response to the most recent request.
static int answer(natpmp_t *session, int *patience, natpmpresp_t *response) {
    for (;;) {
        int status = readnatpmpresponseorretry(session, response);
        if (status != NATPMP_TRYAGAIN) {
            int is_refusal = status == NATPMP_ERR_NOTAUTHORIZED
                || status == NATPMP_ERR_NETWORKFAILURE || status == NATPMP_ERR_OUTOFRESOURCES;
            return status == 0 ? bored_router_agreed
                : is_refusal ? bored_router_refused : bored_router_silent;
        }
        if (*patience <= 0) return bored_router_silent;
        struct pollfd wanted = {session->s, POLLIN, 0};
        const int pause = 50;
        if (poll(&wanted, 1, pause) == 0) *patience -= pause;
    }
}

typedef struct {
    uint16_t inner, outer;
    uint32_t seconds;
} mapping;

// Requests a mapping, or the public address if `wanted` is NULL. A slow router also answers the
// retransmissions, and libnatpmp accepts a response of any type, so each request gets a new socket.
static int exchange(bored_route route, const mapping *wanted, natpmpresp_t *response) {
    natpmp_t session;
    if (initnatpmp(&session, 1, htonl(route.router)) != 0) {
        if (session.s >= 0) closenatpmp(&session);
        return bored_router_silent;
    }
    int patience = patience_milliseconds;
    if (wanted) {
        sendnewportmappingrequest(
            &session, NATPMP_PROTOCOL_UDP, wanted->inner, wanted->outer, wanted->seconds);
    } else {
        sendpublicaddressrequest(&session);
    }
    int status = answer(&session, &patience, response);
    closenatpmp(&session);
    int type = wanted ? NATPMP_RESPTYPE_UDPPORTMAPPING : NATPMP_RESPTYPE_PUBLICADDRESS;
    return status == bored_router_agreed && response->type != type ? bored_router_silent : status;
}

int bored_natpmp_open(
    bored_route route, uint16_t inner, uint16_t outer, uint32_t seconds, bored_opening *opening) {
    natpmpresp_t response = {0};
    int status = exchange(route, &(mapping){inner, outer, seconds}, &response);
    if (status != bored_router_agreed) return status;
    opening->port = response.pnu.newportmapping.mappedpublicport;
    opening->seconds = response.pnu.newportmapping.lifetime;
    status = exchange(route, NULL, &response);
    opening->address = ntohl(response.pnu.publicaddress.addr.s_addr);
    return status;
}

int bored_natpmp_close(bored_route route, uint16_t inner) {
    natpmpresp_t response = {0};
    return exchange(route, &(mapping){inner, 0, 0}, &response);
}
