// Imitates a slow disk for `scripts/compare redis --sync-delay`, by making each fdatasync take DELAY_US longer.

#define _GNU_SOURCE
#include <sys/syscall.h>
#include <unistd.h>

int fdatasync(int file) {
    usleep(DELAY_US);
    return (int)syscall(SYS_fdatasync, file);
}
