#include "certificates.h"

#include <stdlib.h>
#include <unistd.h>

#pragma clang diagnostic ignored "-Wc23-extensions"

static const char *variable(const char *name) {
    const char *value = getenv(name);
    return value && *value ? value : NULL;
}

struct certificates bored_certificates(void) {
    struct certificates found = {.directory = variable("SSL_CERT_DIR")};
    const char *names[] = {"CURL_CA_BUNDLE", "REQUESTS_CA_BUNDLE", "SSL_CERT_FILE", NULL};
    for (const char **name = names; *name && !found.file; name++) found.file = variable(*name);
#ifdef BORED_STATIC_LIBRARIES
    // Only a distribution's own libcurl knows where its certificates are.
    const char *paths[] = {
        "/etc/ssl/certs/ca-certificates.crt",                // Debian, Ubuntu, Arch
        "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem", // Fedora, RHEL
        "/etc/ssl/ca-bundle.pem",                            // openSUSE
        "/etc/ssl/cert.pem",                                 // Alpine
        NULL,
    };
    for (const char **path = paths; *path && !found.file; path++)
        if (access(*path, F_OK) == 0) found.file = *path;
    static const unsigned char mozilla[] = {
#embed <certificates.pem>
    };
    if (!found.file && !found.directory) {
        found.text = mozilla;
        found.text_size = sizeof mozilla;
    }
#endif
    return found;
}
