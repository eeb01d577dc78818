// A minimal PCP client that implements only MAP (RFC 6887 sections 7 and 11.1). libnatpmp supports
// only PCP's predecessor, and Debian has no PCP library.
#include "CRouter.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <poll.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

enum {
    server_port = 5351,
    version = 2,
    map = 1,
    is_response = 128,
    // Timeouts are short, because the router is about a millisecond away.
    try_count = 3,
    patience_milliseconds = 250,
};

// A MAP request or response. Integers are big-endian, and addresses are IPv4-mapped.
typedef struct {
    uint8_t version, opcode, reserved, result;
    uint32_t seconds;
    uint32_t client[4];
    uint8_t nonce[bored_pcp_nonce_size];
    uint8_t protocol, unused[3];
    uint16_t inner_port, outer_port;
    uint32_t outer[4];
} packet;
_Static_assert(sizeof(packet) == 60, "no padding");

static int exchange(int connected, const packet *request, packet *response) {
    for (int number = 0; number < try_count; number++) {
        struct pollfd wanted = {connected, POLLIN, 0};
        if (send(connected, request, sizeof *request, 0) < 0) break;
        if (poll(&wanted, 1, patience_milliseconds) <= 0) continue;
        // A router that supports only NAT-PMP sends a short NAT-PMP response.
        if (recv(connected, response, sizeof *response, MSG_DONTWAIT) != sizeof *response) break;
        int is_meant = response->version == version && response->opcode == (is_response | map)
            && memcmp(response->nonce, request->nonce, sizeof request->nonce) == 0
            && response->inner_port == request->inner_port;
        if (is_meant) return response->result == 0 ? bored_router_agreed : bored_router_refused;
    }
    return bored_router_silent;
}

int bored_pcp_map(
    const uint8_t *nonce, bored_route route, uint16_t inner, uint16_t outer, uint32_t seconds,
    bored_opening *opening) {
    packet response, request = {
        .version = version, .opcode = map, .seconds = htonl(seconds),
        .client = {0, 0, htonl(0xFFFF), htonl(route.own)}, .protocol = IPPROTO_UDP,
        .inner_port = htons(inner), .outer_port = htons(outer), .outer = {0, 0, htonl(0xFFFF), 0},
    };
    memcpy(request.nonce, nonce, sizeof request.nonce);
    struct sockaddr_in router = {
        .sin_family = AF_INET, .sin_port = htons(server_port), .sin_addr = {htonl(route.router)}};
    int descriptor = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (descriptor < 0) return bored_router_silent;
    int status = connect(descriptor, (struct sockaddr *)&router, sizeof router) == 0
        ? exchange(descriptor, &request, &response) : bored_router_silent;
    close(descriptor);
    if (status == bored_router_agreed && opening) {
        *opening = (bored_opening){
            ntohl(response.outer[3]), ntohs(response.outer_port), ntohl(response.seconds)};
    }
    return status;
}
