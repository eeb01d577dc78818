// Opens mDNS (RFC 6762) sockets.
#ifndef BORED_CMULTICAST_H
#define BORED_CMULTICAST_H

// Opens a non-blocking IPv4 or IPv6 socket for one interface. If `is_member` is set, it joins the
// mDNS group and shares the port with other programs. Otherwise it binds an ephemeral port, for
// unicast responses. Returns a file descriptor, or a negated errno.
int bored_link_open(int index, int is_ipv4, int is_member);

#endif
