// A library for LD_PRELOAD that gives a node a disk of 2 MB/s. So disks limit a cluster, and not the cores that all
// nodes of this machine share.
//
// The log is written with pwritev, also with O_DIRECT. The zeros that prepare a new file use pwrite, and stay fast.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <pthread.h>
#include <stdint.h>
#include <sys/uio.h>
#include <time.h>

enum { NANOSECONDS_PER_BYTE = 500, SECOND = 1000000000 };

static ssize_t (*write_pieces)(int, const struct iovec *, int, off_t);
/// All threads of a node share one disk.
static pthread_mutex_t disk = PTHREAD_MUTEX_INITIALIZER;

__attribute__((constructor)) static void find_original(void) { write_pieces = dlsym(RTLD_NEXT, "pwritev"); }

ssize_t pwritev(int file, const struct iovec *pieces, int count, off_t offset) {
    int64_t nanoseconds = 0;
    for (int i = 0; i < count; i++) nanoseconds += (int64_t)pieces[i].iov_len * NANOSECONDS_PER_BYTE;
    struct timespec left = {nanoseconds / SECOND, nanoseconds % SECOND};
    pthread_mutex_lock(&disk);
    while (nanosleep(&left, &left) && errno == EINTR) continue;
    pthread_mutex_unlock(&disk);
    return write_pieces(file, pieces, count, offset);
}
