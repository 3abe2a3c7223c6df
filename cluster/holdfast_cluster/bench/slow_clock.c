// A library for LD_PRELOAD that slows the clocks of a node as much as callgrind slows its code. Without it, each turn
// of the loop would use up its time budget, and timers would fire far more often for each request than they really do.
//
// BENCH_SLOW_FROM names a file of 8 bytes that all nodes share. It has 0, or the time from which the clocks are slow,
// in nanoseconds of CLOCK_MONOTONIC.
#define _GNU_SOURCE
#include "common.h"

#include <dlfcn.h>
#include <fcntl.h>
#include <sys/epoll.h>
#include <sys/mman.h>

enum { SLOWDOWN = 50, SECOND = 1000000000 };

static const volatile int64_t *slow_from;
static int (*read_clock)(clockid_t, struct timespec *);

__attribute__((constructor)) static void open_file(void) {
    read_clock = dlsym(RTLD_NEXT, "clock_gettime");
    int file = open(getenv("BENCH_SLOW_FROM") ? getenv("BENCH_SLOW_FROM") : "", O_RDONLY);
    slow_from = mmap(NULL, sizeof *slow_from, PROT_READ, MAP_SHARED, file, 0);
    if (slow_from == MAP_FAILED) fail("BENCH_SLOW_FROM names no readable file");
    close(file);
}

/// Each clock keeps its distance to CLOCK_MONOTONIC.
int clock_gettime(clockid_t clock, struct timespec *time) {
    if (!read_clock) open_file();
    int64_t from = *slow_from;
    int result = read_clock(clock, time);
    if (result || !from) return result;
    struct timespec now = *time;
    if (clock != CLOCK_MONOTONIC) read_clock(CLOCK_MONOTONIC, &now);
    int64_t passed = now.tv_sec * SECOND + now.tv_nsec - from;
    int64_t slowed = time->tv_sec * SECOND + time->tv_nsec - (passed - passed / SLOWDOWN);
    *time = (struct timespec){slowed / SECOND, slowed % SECOND};
    return 0;
}

int epoll_wait(int poller, struct epoll_event *events, int room, int milliseconds) {
    int is_slowed = *slow_from && milliseconds > 0 && milliseconds < INT32_MAX / SLOWDOWN;
    return epoll_pwait(poller, events, room, is_slowed ? milliseconds * SLOWDOWN : milliseconds, NULL);
}
