#include "CRouter.h"

#include <arpa/inet.h>
#include <miniupnpc/miniupnpc.h>
#include <miniupnpc/upnpcommands.h>
#include <stdio.h>
#include <string.h>

enum {
    discovery_milliseconds = 1000,
    // UPnP's error codes for AddPortMapping.
    conflict_in_mapping = 718,
    conflict_with_others = 729,
    only_permanent = 725,
};

typedef struct {
    struct UPNPUrls urls;
    struct IGDdatas data;
} service;

static void write_address(uint32_t address, char *text) {
    struct in_addr bytes = {htonl(address)};
    inet_ntop(AF_INET, &bytes, text, INET_ADDRSTRLEN);
}

// Returns whether `url` is an HTTP URL on `host`.
static int is_at(const char *url, const char *host) {
    const char *scheme = "http://";
    size_t length = strlen(host);
    if (strncmp(url, scheme, strlen(scheme)) != 0) return 0;
    const char *rest = url + strlen(scheme);
    return strncmp(rest, host, length) == 0 && (rest[length] == ':' || rest[length] == '/');
}

// Fetches a device description, and returns whether the device is a connected gateway (IGD).
static int examine(char *url, service *found) {
    char none[] = "", lan[64];
    struct UPNPDev device = {.descURL = url, .st = none, .usn = none};
#if MINIUPNPC_API_VERSION >= 18
    char wan[64];
    int kind = UPNP_GetValidIGD(
        &device, &found->urls, &found->data, lan, sizeof lan, wan, sizeof wan);
#else
    int kind = UPNP_GetValidIGD(&device, &found->urls, &found->data, lan, sizeof lan);
#endif
    if (kind > 1) FreeUPNPUrls(&found->urls);
    return kind == 1;
}

// Finds the default gateway's UPnP service. Other hosts are ignored, because any device on the
// network can claim to be a router and advertise an arbitrary description URL.
static int find(bored_upnp_place *place, bored_route route, service *found) {
    if (place->url[0] && examine(place->url, found)) return 1;
    place->url[0] = 0;
    char router[INET_ADDRSTRLEN], own[INET_ADDRSTRLEN];
    write_address(route.router, router);
    write_address(route.own, own);
    // The empty socket path bypasses minissdpd, which may know devices on other networks.
    struct UPNPDev *devices =
        upnpDiscover(discovery_milliseconds, own, "", UPNP_LOCAL_PORT_ANY, 0, 2, NULL);
    int is_found = 0;
    for (struct UPNPDev *device = devices; device && !is_found; device = device->pNext) {
        if (!is_at(device->descURL, router) || strlen(device->descURL) >= sizeof place->url) {
            continue;
        }
        is_found = examine(device->descURL, found);
        if (is_found) strcpy(place->url, device->descURL);
    }
    freeUPNPDevlist(devices);
    return is_found;
}

static int add(
    service *found, const char *own, uint16_t inner, uint16_t outer, uint32_t seconds) {
    char from[8], to[8], duration[16];
    snprintf(from, sizeof from, "%u", outer);
    snprintf(to, sizeof to, "%u", inner);
    snprintf(duration, sizeof duration, "%u", seconds);
    return UPNP_AddPortMapping(
        found->urls.controlURL, found->data.first.servicetype, from, to, own, "BoredMesh", "UDP",
        NULL, duration);
}

int bored_upnp_open(
    bored_upnp_place *place, bored_route route, uint16_t inner, uint16_t outer, uint32_t seconds,
    bored_opening *opening) {
    service found;
    if (!find(place, route, &found)) return bored_router_silent;
    char own[INET_ADDRSTRLEN], address[64] = "";
    write_address(route.own, own);
    int status = add(&found, own, inner, outer, seconds);
    if (status == only_permanent) {
        seconds = 0;
        status = add(&found, own, inner, outer, seconds);
    }
    struct in_addr outside = {0};
    if (status == UPNPCOMMAND_SUCCESS) {
        status = UPNP_GetExternalIPAddress(
            found.urls.controlURL, found.data.first.servicetype, address);
        if (status == UPNPCOMMAND_SUCCESS && inet_pton(AF_INET, address, &outside) != 1) {
            status = UPNPCOMMAND_INVALID_RESPONSE;
        }
    }
    FreeUPNPUrls(&found.urls);
    *opening = (bored_opening){ntohl(outside.s_addr), outer, seconds};
    int is_taken = status == conflict_in_mapping || status == conflict_with_others;
    return status == UPNPCOMMAND_SUCCESS ? bored_router_agreed
        : is_taken ? bored_router_port_taken
        : status > 0 ? bored_router_refused : bored_router_silent;
}

int bored_upnp_close(bored_upnp_place *place, bored_route route, uint16_t outer) {
    service found;
    if (!find(place, route, &found)) return bored_router_silent;
    char port[8];
    snprintf(port, sizeof port, "%u", outer);
    int status = UPNP_DeletePortMapping(
        found.urls.controlURL, found.data.first.servicetype, port, "UDP", NULL);
    FreeUPNPUrls(&found.urls);
    return status == UPNPCOMMAND_SUCCESS ? bored_router_agreed : bored_router_refused;
}
