/* Preloaded into a node. Each sync takes as many milliseconds as the file $SLOW_SYNC has bytes. */
#define _GNU_SOURCE
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

int fdatasync(int file) {
    struct stat delay;
    if (stat(getenv("SLOW_SYNC"), &delay) == 0) usleep(delay.st_size * 1000);
    return syscall(SYS_fdatasync, file);
}
