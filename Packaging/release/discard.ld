/* Only incremental builds use these hashes, which depend on the checkout's path. */
SECTIONS { /DISCARD/ : { *(.swift_modhash) } } INSERT AFTER .text;
