// A library for LD_PRELOAD that counts the bytes that a node writes, and holds its syncs on request (features/gate.py).
//
// BENCH_GATE names a file with a `struct gate`. A held sync goes on when it can read a byte from the pipe BENCH_PASSES.
#define _GNU_SOURCE
#include "common.h"

#include <dlfcn.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <sys/mman.h>
#include <sys/uio.h>

static struct gate {
    _Atomic int64_t is_closed, arrived_syncs, written_bytes;
} *gate;
static int passes;
static int (*sync_data)(int);
static ssize_t (*write_pieces)(int, const struct iovec *, int, off_t);

static int open_named(const char *variable) {
    int file = open(getenv(variable) ? getenv(variable) : "", O_RDWR | O_CLOEXEC);
    if (file < 0) fail("%s names no writable file", variable);
    return file;
}

__attribute__((constructor)) static void open_files(void) {
    sync_data = dlsym(RTLD_NEXT, "fdatasync");
    write_pieces = dlsym(RTLD_NEXT, "pwritev");
    passes = open_named("BENCH_PASSES");
    int file = open_named("BENCH_GATE");
    gate = mmap(NULL, sizeof *gate, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    if (gate == MAP_FAILED) fail("BENCH_GATE cannot be mapped");
    close(file);
}

static void wait_for_pass(void) {
    char pass;
    gate->arrived_syncs++;
    while (read(passes, &pass, 1) < 0 && errno == EINTR) continue;
}

int fdatasync(int file) {
    if (gate->is_closed) wait_for_pass();
    return sync_data(file);
}

/// A node writes all data with this call. The zeros that prepare a segment go through `pwrite`, and do not count.
ssize_t pwritev(int file, const struct iovec *pieces, int count, off_t offset) {
    if (gate->is_closed && (fcntl(file, F_GETFL) & O_DSYNC)) wait_for_pass();
    ssize_t written = write_pieces(file, pieces, count, offset);
    if (written > 0) gate->written_bytes += written;
    return written;
}
