// libevent's headers enable extensions in the system headers. Including this one first keeps its
// declarations identical to those in Swift's Glibc module.
#include <sys/types.h>

#include <event2/buffer.h>
#include <event2/bufferevent.h>
#include <event2/event.h>
#include <event2/http.h>
#include <event2/http_struct.h>
#include <event2/keyvalq_struct.h>
#include <event2/listener.h>
