#define _GNU_SOURCE

#include <errno.h>
#include <fcntl.h>

#include "CCurl.h"

int bored_file_punch_hole(int fd, int64_t offset, int64_t count) {
    int mode = FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE;
    while (fallocate(fd, mode, offset, count) != 0) {
        if (errno != EINTR) return -errno;
    }
    return 0;
}

int bored_file_start_writeback(int fd, int64_t offset, int64_t count) {
    return sync_file_range(fd, offset, count, SYNC_FILE_RANGE_WRITE) == 0 ? 0 : -errno;
}
